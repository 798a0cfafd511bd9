# Build the image with BuildKit, in the folder of go.mod: docker build -f configs/examples/deploy/Dockerfile -t holon .
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
# The package mime reads the types of file extensions from this file.
RUN test -f /etc/mime.types || { apt-get update && apt-get install -y media-types; }
ARG TARGETARCH
ARG VERSION
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -o /out/holon \
    -ldflags "-s -w -X holon/cmd/internal/program.version=${VERSION:-$(date -u +%Y%m%d-%H%M%S)}" ./cmd/holon
RUN mkdir -p /out/empty /out/etc/holon && cp /etc/mime.types /out/etc/
# The image gets the settings without secrets. This step fails if a setting was added that would not work in a container as it is.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    test ! -e holon.yaml || CGO_ENABLED=0 go run -trimpath ./cmd/holon config export holon.yaml /out/etc/holon/holon.yaml
# update.sh recognizes the same code and settings in another build by this digest. Unlike the binary, it does not depend on the version.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go list -trimpath -deps -export -f '{{.BuildID}}' ./cmd/holon > /out/packages && \
    find /out/packages /out/etc/holon -type f -exec cat {} + | sha256sum > /out/etc/program-digest

# The binary is static, and has the public root certificates and the time zones built in.
FROM scratch
COPY --from=build /out/holon /holon
COPY --from=build /out/etc /etc
COPY --from=build --chown=65532:65532 /out/empty /data
COPY --from=build --chown=65532:65532 /out/empty /backups
USER 65532:65532
ENV HOLON_DATA_DIR=/data TMPDIR=/data HOME=/data HOLON_HTTP_ADDR=:8080
EXPOSE 8080
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s CMD ["/holon", "health"]
ENTRYPOINT ["/holon"]
CMD ["run"]
