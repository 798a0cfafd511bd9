# Every target works on a machine that has a Go toolchain and nothing else (race: and a C compiler; package: on Linux).
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# A build is named after its tag, or else after the release that it follows and its commit: 0.3-1a2b3c4d.
FOLLOWS := $(shell sed -n 's/^const Release = "\(.*\)"/\1/p' cmd/internal/program/program.go)
COMMIT  := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
VERSION ?= $(if $(findstring .,$(COMMIT)),,$(FOLLOWS)-)$(COMMIT)
LDFLAGS := -s -w -buildid= -X main.version=$(VERSION)
BUILD   := go build -ldflags '$(LDFLAGS)'

# Every target, and every build that a test starts, compiles as the released binary is compiled. So they share one build cache.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath,$(shell go env GOFLAGS 2>/dev/null)) -trimpath

PREFIX   ?= /usr/local
INTO     := $(DESTDIR)$(PREFIX)
MAN      := $(INTO)/share/man/man1
DOC      := $(INTO)/share/doc/holon
UNITS    := $(INTO)/lib/systemd/system
FOR_BASH := $(INTO)/share/bash-completion/completions/holon
FOR_ZSH  := $(INTO)/share/zsh/site-functions/_holon
FOR_FISH := $(INTO)/share/fish/vendor_completions.d/holon.fish

# Tools are run at a pinned version, so that they are no dependency of the module.
GOLANGCI := go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
NFPM     := go run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
SQLC     := go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1
VULN     := go run golang.org/x/vuln/cmd/govulncheck@v1.9.0
# Litestream's command, in the version of its library in go.mod.
LITESTREAM = github.com/benbjohnson/litestream/cmd/litestream@$(shell go list -m -f '{{.Version}}' github.com/benbjohnson/litestream)
# A number of inputs, not a time: go test may fail when a time runs out in the middle of one.
FUZZTIME ?= 20000x
COUNT    ?= 1

# Many tests wait, so more of them run at once than there are cores. make lint runs vet.
JOBS ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 1)))
TEST := go test -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 25m
# The race detector would spend most of its time in SQLite's translated C and in the arithmetic of passwords and signatures. It
# still watches the SQLite driver, database/sql and all of holon.
UNWATCHED := modernc.org/sqlite/lib modernc.org/libc/... modernc.org/memory golang.org/x/crypto/argon2 \
  $(addprefix crypto/internal/fips140/, edwards25519/... nistec/... bigmod mlkem)
# To save time, the race run leaves out packages whose own code starts no goroutine.
RACED = $(filter-out holon/docs holon/configs% holon/modules/storage/move holon/modules/user/internal/api holon/modules/order/internal/api,$(shell go list ./...))
RACE := -race $(UNWATCHED:%=-gcflags=%=-race=false)
# The Go modules inside this one, except the one that only pins Caddy. Their tests run bin/holon, which Go's cache of results ignores.
NESTED      = $(patsubst %/go.mod,%,$(shell find cluster cmd configs modules transport -name go.mod -not -path 'modules/gateway/peers/*' | sort))
TEST_NESTED = HOLON_TEST_BINARY="$(CURDIR)/bin/holon" go test -vet=off -count=1 ./...
# The brokers' tests run by themselves, because RabbitMQ starts very slowly on a busy machine.
INTEROP     := cmd/interop/broker
FUZZED      = $(shell grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n 1 dirname | sort -u)
SQLC_FILES  = $(shell find cmd modules -name sqlc.yaml)

.PHONY: help run build install uninstall test full skipped compiled nested race prove lint vuln fuzz compat keep picture bench check image sbom package generate generated

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z]+:.*## / {printf "  %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

run: build ## build and run everything in one process, data in ./holon-data
	./bin/holon run

build: ## build ./bin/holon
	$(BUILD) -o bin/holon ./cmd/holon

# Root may have no Go toolchain, so what is built already is taken as it is.
install: ## install what make build has built, with man pages and completions, below PREFIX (/usr/local)
	@test -x bin/holon || $(MAKE) build
	install -d $(INTO)/bin $(UNITS) $(DOC) $(dir $(FOR_BASH) $(FOR_ZSH) $(FOR_FISH))
	install -m 755 bin/holon $(INTO)/bin/holon
	bin/holon man $(MAN)
	bin/holon completion bash > $(FOR_BASH)
	bin/holon completion zsh > $(FOR_ZSH)
	bin/holon completion fish > $(FOR_FISH)
	install -m 644 configs/examples/holon.service configs/examples/holon.socket $(UNITS)
	sed '/holon\.socket/d; s/^Description=.*/& node %i/; s/holon\.env/%i.env/' configs/examples/holon.service > $(UNITS)/holon@.service
	tar -c --exclude=secrets README.md LICENSE docs/*.md docs/*.png docs/design configs/examples | tar -xo -C $(DOC)

uninstall: ## remove what make install has installed
	rm -f $(INTO)/bin/holon $(MAN)/holon.1 $(MAN)/holon-*.1 $(FOR_BASH) $(FOR_ZSH) $(FOR_FISH)
	rm -f $(addprefix $(UNITS)/, holon.service holon.socket holon@.service)
	rm -rf $(DOC)

test: ## test the change at hand: units, contracts, a journey on one node and on three
	$(TEST) -short ./...

# testenv.SkipIfShort lists the tests that it skips in the file HOLON_TEST_SKIPPED, so that no test runs twice.
WITH_LIST = export HOLON_TEST_SKIPPED=$$(mktemp); trap 'rm "$$HOLON_TEST_SKIPPED"' EXIT

full: ## make test, and then the tests that it leaves out
	@$(WITH_LIST); $(MAKE) test && $(MAKE) skipped

# These wait the most, so more run at once.
skipped:
	@set -eo pipefail; \
	awk -F '\t' '{run[$$1] = run[$$1] "|" $$2} END {for (dir in run) print dir "\t" substr(run[dir], 2)}' "$$HOLON_TEST_SKIPPED" | sort | \
	  tr '\t\n' '\0\0' | xargs -0 -n 2 -P $(JOBS) sh -c 'cd "$$0" && $(TEST) -parallel $$((2 * $(JOBS))) -run "$$1" .'

nested: build ## test the nested Go modules: the console in a browser, the example programs, GORM and sqlx, the image, ACME, HTTP/2 and gRPC, brokers, the peers of benchmarks
	for dir in $(NESTED); do (cd $$dir && $(TEST_NESTED:./...=) $$(go list ./... | grep -Ev '/(compat|interop/broker)$$')) || exit 1; done
	cd $(INTEROP) && $(TEST) -parallel $$((2 * $(JOBS))) -count=1 ./...

# Without atexit_sleep_ms each process that a test runs would sleep for a second at its end. transport/web comes first because
# it waits for a minute. Property tests try all of their 100 cases in make full.
race: ## run the tests with the race detector, except those that are too slow with it
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 RAPID_CHECKS=10 $(TEST) $(RACE) -shuffle=on ./transport/web $(RACED)
	cd $(INTEROP) && CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) $(RACE) -short .

# -short leaves out what is no proof; they run one at a time, because each looks at what a node can do.
prove: ## run the tests that have a longer form for as long as the promise that they hold; more than an hour
	GOBIN="$(CURDIR)/bin/tools" go install $(LITESTREAM)
	PATH="$(CURDIR)/bin/tools:$$PATH" HOLON_TEST_LONG=1 go test -short -v -count=1 -p 1 -parallel 1 -timeout 3h ./...
	cd $(INTEROP) && HOLON_TEST_LONG=1 go test -v -count=1 -run '^(TestKills|TestRabbitKill|TestKafkaWithTLSToAPortWithout)$$' -timeout 30m .
	cd cmd/interop/http2 && HOLON_TEST_LONG=1 go test -v -count=1 -run 'TestRestartUnderLoad|TestGRPCInterop' .
	for dir in cmd/shop cmd/conduit; do (cd $$dir && HOLON_TEST_LONG=1 go test -v -count=1 -run '^TestChaos' -timeout 1h .) || exit 1; done

lint: ## gofmt, go vet, go mod tidy, golangci-lint
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }
	for dir in . $(NESTED); do (cd $$dir && go mod tidy -diff && go vet ./... && $(GOLANGCI) run) || exit 1; done
	GOOS=darwin go vet ./modules/storage ./cmd/...

vuln: ## look for known vulnerabilities, where their database can be reached
	@out=$$($(VULN) ./... 2>&1); code=$$?; echo "$$out"; \
	case "$$out" in *"govulncheck: fetching vulnerabilities"*) echo "vuln: skipped, the database cannot be reached from here"; exit 0;; esac; \
	exit $$code

fuzz: ## run every fuzz target for FUZZTIME
	@set -e; dir=$$(mktemp -d); trap 'rm -r "$$dir"' EXIT; \
	for pkg in $(FUZZED); do \
	  go test -vet=off -c -fuzz . -ldflags '-s -w' -o "$$dir/fuzz" $$pkg; \
	  for target in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$pkg/*_test.go | cut -c 6-); do \
	    echo "$$pkg $$target"; \
	    (cd $$pkg && "$$dir/fuzz" -test.run '^$$' -test.fuzz "^$$target$$" -test.fuzztime $(FUZZTIME) \
	      -test.fuzzcachedir "$$(go env GOCACHE)/fuzz/holon/$$pkg") || exit 1; \
	  done; \
	done

bench: ## run the benchmarks, COUNT times each, in a form benchstat reads
	go test -run '^$$' -bench . -benchmem -count $(COUNT) ./...
	cd cmd/release/bench/rpc && go test -run '^$$' -bench . -benchmem -count $(COUNT) ./...
	cd cmd/release/bench && go test -run '^$$' -bench . -timeout 1h -count $(COUNT) .
	cd $(INTEROP) && go test -run '^$$' -bench . -timeout 1h -count $(COUNT) .

generate: ## write generated code and files anew
	@for f in $(SQLC_FILES); do echo $$f; $(SQLC) generate -f $$f || exit 1; done
	for dir in . cmd/conduit; do go generate -C $$dir -skip sqlc ./... || exit 1; done
	go run ./cmd/holon config reference > configs/examples/holon.yaml.new && mv configs/examples/holon.yaml.new configs/examples/holon.yaml
	go run ./cmd/holon new deploy configs/examples/deploy --force > /dev/null

generated: ## fail when generated code is not what its source gives
	@for f in $(SQLC_FILES); do $(SQLC) diff -f $$f || exit 1; done
	go run ./cmd/generate -check ./...

picture: ## take the README's picture anew: the console during holon demo, in Chromium
	cd cmd/interop/browser && HOLON_README_PICTURE=$(CURDIR)/docs/console.png go test -count=1 -run 'TestDemo$$' .

compat: build ## check the Go API and the OpenAPI document against the latest release, and run a program written for 0.1
	cd cmd/release/compat && $(TEST_NESTED)

keep: ## when you make a release: record both APIs, so that make compat guards them
	cd cmd/release/compat && go test -count=1 -run 'TestAPI$$|TestOpenAPI$$' ./... -update

# compiled fills the build cache for make race and make fuzz.
compiled:
	for dir in . $(INTEROP); do CGO_ENABLED=1 go list -C $$dir -export -test -deps $(RACE) ./... > /dev/null || exit 1; done
	for pkg in $(FUZZED); do go test -vet=off -c -fuzz . -ldflags '-s -w' -o /dev/null $$pkg || exit 1; done

# The tests that make test skips leave the cores idle for much of their time. So the steps that only compute run beside them, at the lowest
# priority, and print when they are done.
check: build ## everything a change must pass, with the time of each step (FUZZTIME=500x is enough before a commit)
	@set -e; $(WITH_LIST); \
	steps() { for step; do TIMEFORMAT="== make $$step: %0R s"; time $$NICE $(MAKE) -o build $$step || return 1; done; }; \
	steps compat test; \
	set -m; (out=$$(NICE='nice -n 19' steps lint generated compiled 2>&1) && failed=0 || failed=1; echo "$$out"; exit $$failed) & beside=$$!; \
	set +m; trap 'kill -- -$$beside' INT TERM; \
	steps skipped || { kill -- -$$beside 2>/dev/null; exit 1; }; \
	wait $$beside; \
	steps nested race fuzz

# The image is for linux and ARCH, and neither an engine nor a registry is asked; the Dockerfile is for who has an engine.
ARCH     ?= $(shell go env GOARCH)
REVISION ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
RELEASE = SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) go run -C cmd/release/image . -version '$(VERSION)' -revision '$(REVISION)'

linux-%:
	GOOS=linux GOARCH=$* $(BUILD) -o bin/$@/holon ./cmd/holon

image: linux-$(ARCH) ## build bin/holon-image.tar, for docker load and podman load (ARCH=arm64 for another machine), with its SBOM
	$(RELEASE) -binary $(CURDIR)/bin/linux-$(ARCH)/holon -image $(CURDIR)/bin/holon-image.tar -sbom $(CURDIR)/bin/holon-image.cdx.json

sbom: build ## list what is linked into ./bin/holon, as CycloneDX: bin/holon.cdx.json
	$(RELEASE) -binary $(CURDIR)/bin/holon -sbom $(CURDIR)/bin/holon.cdx.json

# Package managers compare versions, and rpm takes no hyphen in one. A hash says nothing of its age, so the commit's time comes first.
BUILD_NAME      = $(patsubst v%,%,$(VERSION:$(FOLLOWS)-%=%))
PACKAGE_VERSION = $(if $(findstring .,$(BUILD_NAME)),,$(FOLLOWS)+git$(shell date -u -d @$(SOURCE_DATE_EPOCH) +%Y%m%d%H%M%S).)$(subst -,.,$(subst -rc,~rc,$(BUILD_NAME)))
PACKAGES        ?= amd64 arm64

package: $(PACKAGES:%=package-%) ## build .deb, .rpm and .tar.gz for linux in bin/packages (PACKAGES=arm64 for that alone)

# The files are those of `make install`. Who built them, when, and with which umask is not in the packages.
package-%: TREE = bin/packages/holon-$(PACKAGE_VERSION)-linux-$*
package-%: build linux-%
	rm -rf $(TREE)
	$(MAKE) install DESTDIR= PREFIX=$(TREE)
	install -m 755 bin/linux-$*/holon $(TREE)/bin/holon
	gzip -9nr $(TREE)/share/man
	chmod -R u=rwX,go=rX $(TREE) && find $(TREE) -exec touch -d @$(SOURCE_DATE_EPOCH) {} +
	for format in deb rpm; do \
	  TREE=$(TREE) PACKAGE_VERSION=$(PACKAGE_VERSION) PACKAGE_ARCH=$* SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) \
	    $(NFPM) package -f cmd/release/package/nfpm.yaml -p $$format -t bin/packages || exit 1; \
	done
	tar -c --sort=name --owner=0 --group=0 --numeric-owner -C bin/packages $(notdir $(TREE)) | gzip -9n > $(TREE).tar.gz
	rm -rf $(TREE)
