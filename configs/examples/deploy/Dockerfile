# Build the image with BuildKit, in the folder of go.mod: docker build -f configs/examples/deploy/Dockerfile -t holon .
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
ARG TARGETARCH
ARG VERSION
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags "-s -w -X holon/cmd/internal/program.version=$VERSION" -o /out/holon ./cmd/holon
RUN mkdir /data

# The binary is static and has the public root certificates built in, so the image needs no other file.
FROM scratch
COPY --from=build /out/holon /holon
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
ENV HOLON_DATA_DIR=/data HOLON_HTTP_ADDR=:8080
EXPOSE 8080
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s CMD ["/holon", "health"]
ENTRYPOINT ["/holon"]
CMD ["run"]
