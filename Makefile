# Every target works on a machine that has a Go toolchain and nothing else (package: on Linux). A check that needs more says what it has
# skipped, and .ci/install installs the rest.
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# A build is named after its tag, or else after the release that it follows and its commit: 0.6-1a2b3c4d.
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
test slow race race-all race-brokers system outside compat newest-postgres fuzz: export TMPDIR ?= /dev/shm
endif

# The programs that .ci/install and the target litestream install, and Debian's servers.
CACHE       := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)
export PATH := $(CACHE)/holon-test-tools/bin:$(CURDIR)/bin/tools:$(PATH):/usr/sbin

# The folder with the programs of the newest PostgreSQL, which only the tiers beyond the gate install and use. Root's tests run a server as
# the user nobody, who cannot enter root's home.
NEWEST_POSTGRES := 18.6
export HOLON_TEST_NEWEST_POSTGRES ?= $(if $(filter 0,$(shell id -u)),/var/cache,$(CACHE))/holon-test-postgres-$(NEWEST_POSTGRES)/bin
NEWEST_INITDB   := $(HOLON_TEST_NEWEST_POSTGRES)/initdb

PREFIX   ?= /usr/local
INTO     := $(DESTDIR)$(PREFIX)
MAN      := $(INTO)/share/man/man1
DOC      := $(INTO)/share/doc/holon
UNITS    := $(INTO)/lib/systemd/system
FOR_BASH := $(INTO)/share/bash-completion/completions/holon
FOR_ZSH  := $(INTO)/share/zsh/site-functions/_holon
FOR_FISH := $(INTO)/share/fish/vendor_completions.d/holon.fish

# Tools are run at a pinned version, so that they are no dependency of the module.
GOLANGCI := $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
NFPM     := $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
SQLC     := $(GO) run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1
VULN     := go run golang.org/x/vuln/cmd/govulncheck@v1.11.0
# Litestream's command, in the version of its library in go.mod.
LITESTREAM = github.com/benbjohnson/litestream/cmd/litestream@$(shell go list -m -f '{{.Version}}' github.com/benbjohnson/litestream)
# A number of inputs, not a time: go test may fail when a time runs out in the middle of one.
FUZZTIME ?= 20000x
COUNT    ?= 1

# The Go modules inside this one, except the one that only pins Caddy.
NESTED       := docs/examples/grants cmd/systemtest/interop cmd/release docs/examples/shop
IN_WORKSPACE := GOWORK="$(CURDIR)/.ci/go.work"
WITH_BINARY  := HOLON_TEST_BINARY="$(CURDIR)/bin/holon"

# Many tests wait, so more of them run at once than there are cores. make lint runs vet. Only test binaries are linked with cheap
# password hashes.
JOBS       ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 1)))
TEST_FLAGS := -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 25m -ldflags=-X=holon/modules/user/internal/core.cheapHashes=yes
# The compiler and the linker are short-lived, so they collect garbage even less often than the tests.
TEST_FLAGS += -toolexec 'env GOGC=1600 GOMEMLIMIT=1500MiB'
# The tests of cmd/systemtest wait the most, so twice as many of them run at once.
WAITING    := -parallel $(shell echo $$((2 * $(JOBS))))

# TIER adds the tests with a further mark of package testenv. The proofs of the nested modules are heavy, so fewer packages run at once.
ifeq ($(TIER),deep)
slow system outside compat newest-postgres: export HOLON_TEST_DEEP := 1
system: $(NEWEST_INITDB)
TEST_FLAGS += -timeout 45m
else ifeq ($(TIER),proof)
slow system outside compat: export HOLON_TEST_LONG := 1
newest-postgres: export HOLON_TEST_DEEP := 1
slow system: litestream
system: $(NEWEST_INITDB)
outside: TEST_FLAGS += -p 2
TEST_FLAGS += -timeout 120m
else ifneq ($(TIER),)
$(error unknown TIER "$(TIER)": use deep or proof)
else
# The gate draws the same cases of a property test in each run. The other tiers draw new ones.
export RAPID_SEED ?= 1
endif

# $(call packages,PATTERNS) lists the packages of all Go modules that match. A wrong pattern must not look like a run without failures.
packages = $(or $(shell $(IN_WORKSPACE) go list $(1)),$(error no package matches $(1)))
# $(call go_test,PACKAGES,FLAGS,ENVIRONMENT) runs the tests of those packages that PKG matches, or only the tests that RUN names.
go_test = set -o pipefail; set -- $(if $(PKG),$(filter $(call packages,$(PKG)),$(1)),$(1)); \
  [ $$\# -gt 0 ] || { echo "make $@ has no package in $(PKG)"; exit; }; \
  mkdir -p bin/logs; \
  $(3) env $(GO) test -json $(TEST_FLAGS) $(2) $(if $(RUN),-run '^($(RUN))$$') $(COVER_FLAGS) "$$@" | \
  tee bin/logs/$@.json | go run ./cmd/internal/testreport make $@ $(if $(TIER),TIER=$(TIER))

SYSTEM := holon/cmd/systemtest
COMPAT := holon/cmd/release/compat
ALL     = $(or $(shell go list -e ./...),$(error go list has failed))
# A test binary that does not link testenv has only quick tests, so the gate need not build it again after make test.
MARKED  = $(basename $(filter %.test,$(shell go list -e -test -f \
  '{{range .Deps}}{{if eq . "holon/transport/runtime/testkit/testenv"}}{{$$.ImportPath}}{{end}}{{end}}' ./...)))

ifdef COVER
slow system outside: COVER_FLAGS = -coverprofile bin/cover/$@.out -coverpkg $(shell go list -deps ./cmd/holon | grep ^holon/ | paste -sd , -)
endif

# The race detector would spend most of its time in SQLite's translated C, in regular expressions, and in the arithmetic of passwords
# and signatures. It still watches the SQLite driver, database/sql and all of holon.
UNWATCHED := modernc.org/sqlite/lib modernc.org/libc/... modernc.org/memory regexp/... golang.org/x/crypto/argon2 \
  $(addprefix crypto/internal/fips140/, edwards25519/... nistec/... bigmod mlkem)
RACE := -race $(foreach pkg,$(UNWATCHED),'-gcflags=$(pkg)=-race=false -dwarf=false')
# Without atexit_sleep_ms, each process that a test starts would sleep for a second at its end. Property tests get all their cases in
# make slow. Go's size-specialized allocator is off, because the unwatched packages would use it without telling the detector, which
# then reports a race with the earlier object at the same address.
RACE_ENV = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 RAPID_CHECKS=10 GOEXPERIMENT=nosizespecializedmalloc \
  .ci/need $(firstword $(shell go env CC))
# The packages whose goroutines share the most state. The nodes of the system tests bring all others under the race detector.
SHARED_STATE := $(SYSTEM) $(addprefix holon/, cluster modules cmd/internal/node/move \
  modules/storage $(addprefix modules/runtime/, work/eventlog messaging/watching deploy/migrate) modules/erasure \
  $(addprefix modules/runtime/db/, enginetest moduledb pg pg/pgdriver sqlite write) \
  $(addprefix modules/gateway/internal/, auth limit proxy) $(addprefix modules/registry/internal/, core lease) \
  transport/events $(addprefix transport/runtime/, calls/dispatch delivery http/httpapi peers/balance peers/wire wake))
# Nodes with the race detector are too slow for the load of the system tests. The other packages mostly read files or copy rows.
TOO_SLOW_FOR_RACE := $(SYSTEM) holon/docs holon/cmd/holon holon/cmd/internal/develop/scaffold% holon/cmd/internal/develop/generate \
  holon/modules/runtime/db/dbcopy

FUZZED     = $(shell grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n 1 dirname | sort -u)
SQLC_FILES = $(shell find cmd modules -name sqlc.yaml)

.PHONY: help run build install install-docs uninstall image sbom package generate keep picture bench
.PHONY: check deep prove cover test slow race race-all race-brokers system outside compat newest-postgres release litestream compile-tests
.PHONY: lint format tidy lint-go lint-js lint-ci generated darwin reproducible vuln fuzz

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-12s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

run: build ## build and run everything in one process, data in ./holon-data
	./bin/holon run

build: ## build ./bin/holon
	$(BUILD) -o bin/holon ./cmd/holon

UNIT_FILE := configs/examples/deploy/systemd/holon

# Root may have no Go toolchain, so what is built already is taken as it is.
install: install-docs ## install what make build has built, with man pages and completions, below PREFIX (/usr/local)
	@test -x bin/holon || $(MAKE) build
	install -d $(INTO)/bin $(UNITS) $(dir $(FOR_BASH) $(FOR_ZSH) $(FOR_FISH))
	install -m 755 bin/holon $(INTO)/bin/holon
	bin/holon man $(MAN)
	bin/holon completion bash > $(FOR_BASH)
	bin/holon completion zsh > $(FOR_ZSH)
	bin/holon completion fish > $(FOR_FISH)
	install -m 644 $(UNIT_FILE).service $(UNIT_FILE).socket $(UNITS)
	sed '/holon\.socket/d; s/^Description=.*/& node %i/; s/holon\.env/%i.env/' $(UNIT_FILE).service > $(UNITS)/holon@.service

# The manual comes with the code that it links to. The pages on changing holon need the whole source, so they and their row in the README
# are left out.
LINKED_CODE = $(shell find docs/examples -name '*.go' -o -name '*.sql' -o -name '*.html' -o -name '*.js' -o -name '*.md') \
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

check: ## run the gate, which every change must pass: static checks, test, slow, race, system, outside and release
	@.ci/run check

# The longest stages come last, so that a run shows most kinds of failure early.
deep: ## run the gate's tests and their variants; PKG=./modules/... and RUN='TestA|TestB' narrow any run of tests
	@TIER=deep .ci/run compat race-brokers newest-postgres race-all outside slow system

test: ## run the quick tests of every package: units, contracts, a journey on one node and on three
	@$(call go_test,$(ALL),-short)

slow: ## run the slow tests of the packages: PostgreSQL, every mode of a module, properties
	@$(call go_test,$(filter-out $(SYSTEM),$(if $(TIER)$(COVER),$(ALL),$(MARKED))))

race: ## run the quick tests of shared state, and those marked Concurrent, with the race detector
	@$(call go_test,$(SHARED_STATE),$(RACE) -shuffle=on -short,$(RACE_ENV))

race-all:
	@$(call go_test,$(filter-out $(TOO_SLOW_FOR_RACE),$(ALL)),$(RACE) -shuffle=on,$(RACE_ENV))

race-brokers:
	@$(call go_test,$(SYSTEM)/interop/broker,$(RACE) -count=1,HOLON_TEST_DEEP=1 $(IN_WORKSPACE) $(RACE_ENV))

# Some of these tests need the machine for themselves, so no other package runs beside them.
system: ## test the whole binary: placements, faults, the manual's procedures, the upgrade from the latest release
	@$(call go_test,$(SYSTEM),$(WAITING))

# These tests run bin/holon, which Go's cache of results ignores.
outside: build ## test the nested Go modules: the examples, the console in a browser, brokers, HTTP/2, gRPC, ACME, ORMs, the image
	@$(call go_test,$(filter-out $(COMPAT),$(call packages,$(NESTED:%=./%/...))),-count=1,$(IN_WORKSPACE) $(WITH_BINARY))

compat: build ## check the OpenAPI document against the latest release, and test that release's program after the upgrade steps
	@$(call go_test,$(COMPAT),-count=1,$(IN_WORKSPACE) $(WITH_BINARY))

# Package release is here because it tries migrations on a copy, which is built from the server's catalog.
ON_NEWEST_POSTGRES := ./modules/storage/... $(addprefix ./modules/runtime/, backup db/... deploy/... work/...) ./transport/runtime/delivery
WITH_NEWEST        := PATH="$(HOLON_TEST_NEWEST_POSTGRES):$$PATH"

newest-postgres: $(NEWEST_INITDB) ## run the tests of storage and events on the newest PostgreSQL, from conda-forge
	@[ -x $< ] || exec .ci/need $<; $(call go_test,$(call packages,$(ON_NEWEST_POSTGRES)),-count=1,$(WITH_NEWEST))

$(NEWEST_INITDB):
	@.ci/need micromamba micromamba create -q -y -p $(@D:/bin=) --override-channels -c conda-forge postgresql=$(NEWEST_POSTGRES)

release: ## build the image and the packages, and run the tutorial with the .deb
	@.ci/need dpkg-deb .ci/test-package

# Without -short, these stages run the quick tests too. A profile repeats each block for each test binary, so awk merges them.
cover: ## measure which statements of bin/holon the gate's tests run (TIER=deep: with the variants), into bin/cover/index.html
	@rm -rf bin/cover && mkdir -p bin/cover
	@COVER=yes .ci/run slow system outside
	@awk 'BEGIN {print "mode: set"} FNR > 1 {runs[$$1 " " $$2] += $$3} END {for (block in runs) print block, (runs[block] > 0)}' \
	  bin/cover/*.out > bin/cover/profile
	@go tool cover -html bin/cover/profile -o bin/cover/index.html
	@go tool cover -func bin/cover/profile | tail -n 1

# The long proofs mostly wait, so other work runs beside them.
prove: ## before a release: make deep with the long proofs, fuzzing, vet for macOS, a second build and vuln
	@TIER=proof .ci/run system+background race-brokers newest-postgres race-all outside+slow

# This fills the build cache for the later stages of make prove. It links and runs nothing.
COMPILE = $(GO) list -deps -test -export
compile-tests:
	$(COMPILE) ./... >/dev/null
	$(IN_WORKSPACE) $(COMPILE) $(NESTED:%=./%/...) >/dev/null
	$(RACE_ENV) env $(COMPILE) $(RACE) $(filter-out $(TOO_SLOW_FOR_RACE),$(ALL)) >/dev/null
	$(IN_WORKSPACE) $(RACE_ENV) env $(COMPILE) $(RACE) $(SYSTEM)/interop/broker >/dev/null

litestream:
	GOBIN="$(CURDIR)/bin/tools" $(GO) install $(LITESTREAM)

# Nothing that it compiles is run, so the compiler need not optimize.
darwin:
	GOOS=darwin $(GO) vet '-gcflags=all=-N -l -dwarf=false' ./modules/runtime/db/moduledb ./modules/runtime/db/sqlite ./cmd/...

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

lint: format tidy lint-ci lint-js lint-go ## check the format and go.mod, and lint Go, JavaScript, the gate's scripts and the workflow

format:
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }

VERSIONS = go list -e -test -deps -f '{{with .Module}}{{.Path}} {{.Version}}{{end}}' ./... | sort -u
tidy:
	@status=0; for dir in . $(NESTED); do go mod tidy -C $$dir -diff || status=1; done; exit $$status
	@diff <($(VERSIONS)) <($(IN_WORKSPACE) $(VERSIONS)) || \
	  { echo "a nested go.mod raises these versions: exclude them there, or raise them in holon's go.mod"; exit 1; }

# golangci-lint includes go vet.
lint-go:
	$(IN_WORKSPACE) $(GOLANGCI) run ./... $(NESTED:%=./%/...)

lint-ci:
	@.ci/need shellcheck shellcheck .ci/install .ci/need .ci/run .ci/test-package
	@.ci/need actionlint actionlint .github/workflows/*.yml

# npm installs below bin, so that no node_modules folder lies among the sources.
CONSOLE := cmd/internal/node/console
bin/js/node_modules/.package-lock.json: $(CONSOLE)/lint/package.json $(CONSOLE)/lint/package-lock.json
	mkdir -p bin/js && cp $^ bin/js
	.ci/need npm npm ci --prefix bin/js --include=dev --ignore-scripts --no-audit --no-fund

# Without this empty rule, make would take the lock file for a target of package-%.
$(CONSOLE)/lint/package-lock.json: ;

lint-js: bin/js/node_modules/.package-lock.json ## lint the scripts of the console, the built-in pages and the example, and check their types
	cd $(CONSOLE) && "$(CURDIR)/.ci/need" npm node lint/check.mjs "$(CURDIR)/bin/js" "$(CURDIR)"/modules/user/internal/pages/js/*.js \
	  "$(CURDIR)/modules/org/internal/api/page.js" \
	  "$(CURDIR)"/docs/examples/grants/modules/page/static/*.js "$(CURDIR)/transport/runtime/testkit/openidtest/provider.mjs"

vuln: ## look for known vulnerabilities, where their database can be reached
	@out=$$($(VULN) ./... 2>&1); code=$$?; echo "$$out"; \
	if [[ -z $$CI && $$out == *"govulncheck: fetching vulnerabilities"* ]]; then \
	  echo "skipped: make vuln, because its database cannot be reached"; exit 0; \
	fi; \
	exit $$code

fuzz: ## run every fuzz target for FUZZTIME
	@set -e; status=0; dir=$$(mktemp -d); trap 'rm -r "$$dir"' EXIT; \
	for pkg in $(FUZZED); do \
	  $(GO) test -vet=off -c -fuzz . -ldflags '-s -w' -o "$$dir/fuzz" $$pkg; \
	  for target in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$pkg/*_test.go | cut -c 6-); do \
	    echo "$$pkg $$target"; \
	    (cd $$pkg && "$$dir/fuzz" -test.run '^$$' -test.fuzz "^$$target$$" -test.fuzztime $(FUZZTIME) \
	      -test.fuzzcachedir "$$(go env GOCACHE)/fuzz/holon/$$pkg") || { status=1; echo "repeat: make fuzz FUZZED=$$pkg"; }; \
	  done; \
	done; \
	exit $$status

bench: ## run the benchmarks, COUNT times each, in a form benchstat reads
	go test -run '^$$' -bench . -benchmem -count $(COUNT) ./...
	cd cmd/release/bench/rpc && go test -run '^$$' -bench . -benchmem -count $(COUNT) ./...
	cd cmd/release/bench && go test -run '^$$' -bench . -timeout 1h -count $(COUNT) .
	cd cmd/systemtest/interop/broker && go test -run '^$$' -bench . -timeout 1h -count $(COUNT) .

generate: ## write generated code and files anew
	@for f in $(SQLC_FILES); do echo $$f; $(SQLC) generate -f $$f || exit 1; done
	for dir in . docs/examples/grants; do go generate -C $$dir -skip sqlc ./... || exit 1; done
	go run ./cmd/holon config reference > configs/examples/holon.yaml.new && mv configs/examples/holon.yaml.new configs/examples/holon.yaml
	go run ./cmd/holon new deploy configs/examples/deploy --force > /dev/null

generated: ## fail when generated code is not what its source gives
	@for f in $(SQLC_FILES); do $(SQLC) diff -f $$f || exit 1; done
	go run ./cmd/generate -check ./... ./docs/examples/grants/...

picture: ## take the README's picture anew: the time line of a request to docs/examples/grants, in Chromium
	cd cmd/systemtest/interop/browser && HOLON_README_PICTURE=$(CURDIR)/docs/timeline.png go test -count=1 -run 'TestTimelineOfAFlow$$' .

keep: ## when you make a release: record the OpenAPI document, so that make compat guards it
	cd cmd/release/compat && go test -count=1 -run 'TestOpenAPI$$' ./... -update

# The image is for linux and ARCH, and neither an engine nor a registry is asked; the Dockerfile is for who has an engine.
ARCH     ?= $(shell go env GOARCH)
REVISION ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
RELEASE = SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) $(IN_WORKSPACE) go run -C cmd/release/image . -version '$(VERSION)' -revision '$(REVISION)'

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
