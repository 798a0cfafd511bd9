# Every target works on a machine that has a Go toolchain and nothing else (race: and a C compiler; lint: and npm; package: on Linux).
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# A build is named after its tag, or else after the release that it follows and its commit: 0.5-1a2b3c4d.
FOLLOWS := $(shell sed -n 's/^const Release = "\(.*\)"/\1/p' cmd/internal/program/program.go)
COMMIT  := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
VERSION ?= $(if $(findstring .,$(COMMIT)),,$(FOLLOWS)-)$(COMMIT)
LDFLAGS := -s -w -buildid= -X main.version=$(VERSION)
BUILD    = $(GO) build -ldflags '$(LDFLAGS)'

# Every target, and every build that a test starts, compiles as the released binary is compiled. So they share one build cache.
# The linker strips the data for debuggers, so the compiler need not write it.
SHARED_FLAGS       := -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out $(SHARED_FLAGS),$(shell go env GOFLAGS 2>/dev/null)) $(SHARED_FLAGS)
# The compiler and the tests spend much of their time collecting garbage otherwise.
GO := GOGC=400 go

# Tests and the linker write gigabytes that nobody keeps. They go to memory if TMPDIR is not set, and /dev/shm has 4 GB free and
# may hold programs.
ifneq ($(shell ! grep -qs ' /dev/shm .*noexec' /proc/mounts && df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 4000000'),)
test full race remaining nested proofs fuzz: export TMPDIR ?= /dev/shm
endif

PREFIX   ?= /usr/local
INTO     := $(DESTDIR)$(PREFIX)
MAN      := $(INTO)/share/man/man1
DOC      := $(INTO)/share/doc/holon
UNITS    := $(INTO)/lib/systemd/system
FOR_BASH := $(INTO)/share/bash-completion/completions/holon
FOR_ZSH  := $(INTO)/share/zsh/site-functions/_holon
FOR_FISH := $(INTO)/share/fish/vendor_completions.d/holon.fish

# Tools are run at a pinned version, so that they are no dependency of the module.
GOLANGCI := $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
NFPM     := $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
SQLC     := $(GO) run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1
VULN     := go run golang.org/x/vuln/cmd/govulncheck@v1.9.0
GOTESTSUM := gotest.tools/gotestsum@v1.13.0
# Litestream's command, in the version of its library in go.mod.
LITESTREAM = github.com/benbjohnson/litestream/cmd/litestream@$(shell go list -m -f '{{.Version}}' github.com/benbjohnson/litestream)
# A number of inputs, not a time: go test may fail when a time runs out in the middle of one.
FUZZTIME ?= 20000x
COUNT    ?= 1

# Many tests wait, so more of them run at once than there are cores. make lint runs vet. Only test binaries are linked with cheap
# password hashes.
JOBS       ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 1)))
TEST_FLAGS := -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 25m -ldflags=-X=holon/modules/user/internal/core.cheapHashes=yes
GO_TEST    := $(GO) test
# The slow tests of cmd/systemtest wait the most, so twice as many of them run at once.
WAITING    := -parallel $(shell echo $$((2 * $(JOBS))))
# $(call timed,NAME) is a go test that keeps its output in bin/logs/NAME.json, and prints the time of each slow test.
timed = GOGC=400 $(CURDIR)/bin/tools/gotestsum --format-hide-empty-pkg --hide-summary skipped --jsonfile $(CURDIR)/bin/logs/$(1).json \
  --post-run-command "$(CURDIR)/bin/tools/gotestsum tool slowest --threshold 5s" --

# The race detector would spend most of its time in SQLite's translated C, in regular expressions, and in the arithmetic of passwords
# and signatures. It still watches the SQLite driver, database/sql and all of holon.
UNWATCHED := modernc.org/sqlite/lib modernc.org/libc/... modernc.org/memory regexp/... golang.org/x/crypto/argon2 \
  $(addprefix crypto/internal/fips140/, edwards25519/... nistec/... bigmod mlkem)
RACE := -race $(foreach pkg,$(UNWATCHED),'-gcflags=$(pkg)=-race=false -dwarf=false')
# Without atexit_sleep_ms, each process that a test starts would sleep for a second at its end.
RACE_ENV := CGO_ENABLED=1 GORACE=atexit_sleep_ms=0

# $(call packages_with,DIR,PATTERN) lists the packages of a Go module that have a match for a pattern in or below their folder.
packages_with = $(shell go list -C $(1) -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r pkg dir; do grep -rqE --include='*.go' '$(2)' "$$dir" && echo $$pkg; done)
with_proofs   = $(call packages_with,$(1),testenv\.(Long)?Proof)
# The packages whose code or tests start a goroutine, without three that only read files or copy rows and are slow under the race detector.
CONCURRENT = $(filter-out holon/docs holon/cmd/internal/develop/scaffold holon/modules/storage/move,$(call packages_with,.,^\s*go [a-z]|\.Go\b|AfterFunc))

# The Go modules inside this one, except the one that only pins Caddy. Their tests run bin/holon, which Go's cache of results ignores.
NESTED      := docs/examples/conduit cmd/systemtest/interop cmd/release docs/examples/shop
WITH_BINARY := HOLON_TEST_BINARY="$(CURDIR)/bin/holon"
FUZZED       = $(shell grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n 1 dirname | sort -u)
SQLC_FILES   = $(shell find cmd modules -name sqlc.yaml)

.PHONY: help run build install install-docs uninstall test full race remaining nested check prove proofs darwin reproducible lint lint-js vuln fuzz compat keep picture bench image sbom package generate generated

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

run: build ## build and run everything in one process, data in ./holon-data
	./bin/holon run

build: ## build ./bin/holon
	$(BUILD) -o bin/holon ./cmd/holon

# Root may have no Go toolchain, so what is built already is taken as it is.
install: install-docs ## install what make build has built, with man pages and completions, below PREFIX (/usr/local)
	@test -x bin/holon || $(MAKE) build
	install -d $(INTO)/bin $(UNITS) $(dir $(FOR_BASH) $(FOR_ZSH) $(FOR_FISH))
	install -m 755 bin/holon $(INTO)/bin/holon
	bin/holon man $(MAN)
	bin/holon completion bash > $(FOR_BASH)
	bin/holon completion zsh > $(FOR_ZSH)
	bin/holon completion fish > $(FOR_FISH)
	install -m 644 configs/examples/holon.service configs/examples/holon.socket $(UNITS)
	sed '/holon\.socket/d; s/^Description=.*/& node %i/; s/holon\.env/%i.env/' configs/examples/holon.service > $(UNITS)/holon@.service

# The manual comes with the code that it links to. The pages on changing holon need the whole source, so they and their row in the README
# are left out.
LINKED_CODE = $(shell find docs/examples -name '*.go' -o -name '*.sql' -o -name '*.html' -o -name '*.md') \
  cmd/systemtest/interop/broker/nats/jetstream/jetstream.go cmd/systemtest/testdata/calc/calc.go
install-docs:
	install -d $(DOC)
	@set -o pipefail; tar -c --exclude=secrets README.md LICENSE docs/*.md docs/*.png docs/reference configs/examples $(LINKED_CODE) | \
	  tar -xo -C $(DOC)
	sed '/^| \*\*Change holon\*\*/d' README.md > $(DOC)/README.md

uninstall: ## remove what make install has installed
	rm -f $(INTO)/bin/holon $(MAN)/holon.1 $(MAN)/holon-*.1 $(FOR_BASH) $(FOR_ZSH) $(FOR_FISH)
	rm -f $(addprefix $(UNITS)/, holon.service holon.socket holon@.service)
	rm -rf $(DOC)

test: ## run the quick tests of every package: units, contracts, a journey on one node and on three
	$(GO_TEST) $(TEST_FLAGS) -short ./...

full: ## run all tests of this Go module but the long proofs, without the race detector
	$(GO_TEST) $(TEST_FLAGS) ./...

bin/tools/gotestsum:
	GOBIN="$(CURDIR)/bin/tools" $(GO) install $(GOTESTSUM)

# The brokers' tests run by themselves, because RabbitMQ starts very slowly on a busy machine.
race: bin/tools/gotestsum ## run the tests of concurrent code with the race detector, except those that are too slow with it
	@$(RACE_ENV) RAPID_CHECKS=10 $(call timed,race) $(TEST_FLAGS) $(RACE) -shuffle=on $(CONCURRENT)
	@cd cmd/systemtest/interop && $(RACE_ENV) $(call timed,brokers) $(TEST_FLAGS) $(RACE) -count=1 ./broker/...

# remaining runs the tests that make test and make race have both left out. Some tests of cmd/systemtest need the machine for
# themselves, so that package runs alone.
remaining: bin/tools/gotestsum
	@set -ef; set -- $$(awk -f .ci/remaining.awk bin/logs/test.json bin/logs/race.json); run=$$1; shift; \
	$(call timed,system) $(TEST_FLAGS) $(WAITING) -run "$$run" ./cmd/systemtest; \
	$(call timed,remaining) $(TEST_FLAGS) -run "$$run" $$(printf '%s\n' "$$@" | grep -vx holon/cmd/systemtest)

nested: build bin/tools/gotestsum ## test the nested Go modules: the examples, the console in a browser, HTTP/2, gRPC, ACME, ORMs, the image
	@for dir in $(NESTED); do \
	  (cd $$dir && $(WITH_BINARY) $(call timed,$${dir##*/}) $(TEST_FLAGS) -count=1 $$(go list ./... | grep -Ev '/(compat|interop/(broker.*|webhooks))$$')) || exit 1; \
	done

# $(call steps,TARGETS,VARIABLES) makes one target after the other, and prints the time of each.
steps = for step in $(1); do TIMEFORMAT="== make $$step: %0R s, %0U + %0S s of CPU"; time $(MAKE) -o build $$step $(2) || exit 1; done

check: build bin/tools/gotestsum ## everything that a change must pass, with the time of each step and of each slow test
	@$(call steps,test,GO_TEST='$(call timed,test)')
	@$(call steps,compat generated lint race remaining nested)

prove: build bin/tools/gotestsum ## run what is too long for make check: the proofs, fuzzing, vet for macOS and a second build; over an hour
	@$(call steps,darwin reproducible proofs fuzz)

# -short leaves out the slow tests that are no proofs. Some proofs need the machine for themselves, so cmd/systemtest runs alone.
proofs: export HOLON_TEST_LONG := 1
proofs: export PATH := $(CURDIR)/bin/tools:$(PATH)
proofs:
	GOBIN="$(CURDIR)/bin/tools" $(GO) install $(LITESTREAM)
	@$(call timed,proofs-system) $(TEST_FLAGS) -timeout 90m -short -count=1 ./cmd/systemtest
	@$(call timed,proofs) $(TEST_FLAGS) -short -count=1 $(filter-out holon/cmd/systemtest,$(call with_proofs,.))
	@$(foreach dir,$(NESTED),$(if $(call with_proofs,$(dir)),\
	  (cd $(dir) && $(WITH_BINARY) $(call timed,proofs-$(notdir $(dir))) $(TEST_FLAGS) -p 1 -short -count=1 $(call with_proofs,$(dir))) &&)) true

# Nothing that it compiles is run, so the compiler need not optimize.
darwin:
	GOOS=darwin $(GO) vet '-gcflags=all=-N -l -dwarf=false' ./modules/storage ./cmd/...

# The second build is in another folder, and has one more comment in every file, or it would come from the build cache. The templates,
# the examples and the manual's code stay as they are, because the packages contain their text. The copy has no history, so neither build
# records one.
reproducible: ## build the image, the SBOMs and the packages twice, and compare them
	set -e; export GOFLAGS="$$GOFLAGS -buildvcs=false"; copy=$$(mktemp -d); trap 'rm -rf "$$copy"' EXIT; \
	tar -c --exclude=./.git --exclude=./bin . | tar -x -C "$$copy"; \
	find "$$copy" -name '*.go' -not -path '*/cmd/internal/develop/scaffold/*' -not -path '*/configs/examples/*' -exec sed -i '$$a //' {} +; \
	tar -c $(LINKED_CODE) | tar -x -C "$$copy"; \
	rm -rf bin/packages; \
	for tree in . "$$copy"; do \
	  $(MAKE) -C "$$tree" image sbom package VERSION=twice REVISION=twice SOURCE_DATE_EPOCH=1700000000 PACKAGES=$(ARCH); \
	done; \
	for file in holon holon.cdx.json holon-image.tar holon-image.cdx.json packages; do diff -r "bin/$$file" "$$copy/bin/$$file"; done

lint: lint-js ## gofmt, go mod tidy, golangci-lint, which includes go vet, and lint-js
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }
	for dir in . $(NESTED); do (cd $$dir && go mod tidy -diff && $(GOLANGCI) run) || exit 1; done

# npm installs below bin, so that no node_modules folder lies among the sources.
CONSOLE := cmd/internal/node/console
bin/js/node_modules/.package-lock.json: $(CONSOLE)/lint/package.json $(CONSOLE)/lint/package-lock.json
	mkdir -p bin/js && cp $^ bin/js
	cd bin/js && npm ci --include=dev --ignore-scripts --no-audit --no-fund

# Without this empty rule, make would take the lock file for a target of package-%.
$(CONSOLE)/lint/package-lock.json: ;

lint-js: bin/js/node_modules/.package-lock.json ## lint the scripts of the console and the link pages, and check their types; needs Node.js and npm
	cd $(CONSOLE) && node lint/check.mjs "$(CURDIR)/bin/js" "$(CURDIR)/modules/user/internal/api/links.js"

vuln: ## look for known vulnerabilities, where their database can be reached
	@out=$$($(VULN) ./... 2>&1); code=$$?; echo "$$out"; \
	case "$$out" in *"govulncheck: fetching vulnerabilities"*) echo "vuln: skipped, the database cannot be reached from here"; exit 0;; esac; \
	exit $$code

fuzz: ## run every fuzz target for FUZZTIME
	@set -e; dir=$$(mktemp -d); trap 'rm -r "$$dir"' EXIT; \
	for pkg in $(FUZZED); do \
	  $(GO) test -vet=off -c -fuzz . -ldflags '-s -w' -o "$$dir/fuzz" $$pkg; \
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
	cd cmd/systemtest/interop/broker && go test -run '^$$' -bench . -timeout 1h -count $(COUNT) .

generate: ## write generated code and files anew
	@for f in $(SQLC_FILES); do echo $$f; $(SQLC) generate -f $$f || exit 1; done
	for dir in . docs/examples/conduit; do go generate -C $$dir -skip sqlc ./... || exit 1; done
	go run ./cmd/holon config reference > configs/examples/holon.yaml.new && mv configs/examples/holon.yaml.new configs/examples/holon.yaml
	go run ./cmd/holon new deploy configs/examples/deploy --force > /dev/null

generated: ## fail when generated code is not what its source gives
	@for f in $(SQLC_FILES); do $(SQLC) diff -f $$f || exit 1; done
	go run ./cmd/generate -check ./... ./docs/examples/conduit/...

picture: ## take the README's picture anew: the console during holon demo, in Chromium
	cd cmd/systemtest/interop/browser && HOLON_README_PICTURE=$(CURDIR)/docs/console.png go test -count=1 -run 'TestDemo$$' .

compat: build ## check the Go API and the OpenAPI document against the latest release, and test a program of each release
	cd cmd/release/compat && $(WITH_BINARY) $(GO_TEST) $(TEST_FLAGS) -count=1 ./...

keep: ## when you make a release: record both APIs, so that make compat guards them
	cd cmd/release/compat && go test -count=1 -run 'TestAPI$$|TestOpenAPI$$' ./... -update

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
