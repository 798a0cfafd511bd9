.PHONY: dev run build test generate install

export CGO_ENABLED := 0
export GOFLAGS := $(shell go env GOFLAGS 2>/dev/null) -trimpath

run: build
	./bin/grants run

# Runs the program, and rebuilds and restarts it whenever you save a file.
dev:
	go run . dev

# The first step fails if generated code is outdated. The compiler alone would miss a changed //holon: option.
build:
	go run holon/cmd/generate -check ./...
	go build -o bin/grants .

test:
	go test ./...

# Run this after you change a contract.
generate:
	go generate ./...

# Installs the binary and its systemd units; PREFIX and DESTDIR work as usual. It builds nothing, because root may have no Go toolchain.
install:
	@test -f deploy/systemd/install.sh || { echo "deploy/systemd is missing: write it with go run . new deploy" >&2; exit 1; }
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' sh deploy/systemd/install.sh bin/grants
