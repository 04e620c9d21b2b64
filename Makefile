# Each target installs the tools it needs, except test-short and test-status, which need no root and install no packages.
SHELL := /bin/bash

.PHONY: help setup build package install demo up test-short test test-core test-integration test-all test-release test-status test-ui test-real test-gpu test-slice test-package test-deploy test-debian13 check docs generate bench clean

help: ## List the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  make \1\t\2/p' Makefile | expand -t 25

setup: ## Install packages, tools and the sandbox runtime
	@scripts/setup.sh test
	@scripts/setup.sh check

build: ## Build paddock with its web console, the guest agent and the runtime into bin/ [CONSOLE=off]
	@IMAGE="$(IMAGE)" VERSION="$(VERSION)" scripts/build.sh $(filter demo,$(MAKECMDGOALS))

package: ## Build the .deb, .rpm, tarball, image and chart into dist/ [ARCH=arm64] [VERSION=X.Y.Z]
	@scripts/setup.sh package
	@scripts/package.sh

install: ## Build and install the package's files [PREFIX=/usr] [DESTDIR=dir]
	@scripts/install.sh

demo: build ## Build a template, run a sandbox, and let an agent change a repository [IMAGE=ref] [ROLES=split]
	@IMAGE="$(IMAGE)" ROLES="$(ROLES)" scripts/demo.sh

up: build ## Run all roles in one process until Ctrl-C
	@bin/paddock up

test-short: ## Run the tests that need no root and no services [PKG=./dir/...]
	@. scripts/lib.sh && CGO_ENABLED=0 go test -short -vet=off -count=1 -toolexec "'$(CURDIR)/scripts/link-cache.sh'" $(or $(PKG),./...)

test: build ## Run the unit tests and a short end-to-end test, or every kind of test in PKG [PKG=./dir/...] [RACE=1]
	@[ -z '$(PKG)$(RACE)' ] || scripts/setup.sh test
	@scripts/test.sh $(or $(PKG),quick)

test-core: build ## Run the integration tests of the master, the store and the host, and a short test of each client
	@scripts/setup.sh core
	@scripts/test.sh core

test-integration: build ## Run the tests that need databases, load balancers, SDKs or real agents [PKG=./dir/...] [RACE=1]
	@scripts/setup.sh test
	@scripts/test.sh $(or $(PKG),integration)

test-all: ## Run every shard of tests that has not passed yet [SHARD='name glob-*'] [TESTS=regex] [TEST_SEED=n] [TEST_FULL=1]
	@set -f; if [ -n "$$TESTS" ]; then scripts/shards.sh only "$$TESTS"; else scripts/shards.sh run $(SHARD); fi

test-release: ## Run every shard whole, unless it has passed so on this commit [TEST_SEED=n]
	@scripts/shards.sh release

test-status: ## List the shards, with the commit and seed of each one's last pass
	@scripts/shards.sh status

test-ui: build ## Test the web console in Chromium [SPEC=area]
	@scripts/setup.sh ui
	@. scripts/lib.sh && CGO_ENABLED=0 go build -ldflags "-s -w" -o bin/mockforge ./test/mockforge/cmd/mockforge
	@scripts/test-ui.sh $(SPEC)

test-real: build ## Let the known agents fix published projects, and test Python harnesses, everyday tools, Gitea and llama.cpp [ONLY=node-codex] [ONLY=harnesses] [ONLY=everyday] [ONLY=forge] [ONLY=llama] [ONLY=recovery] [ONLY=cache]
	@[[ '$(ONLY)' = harnesses* || '$(ONLY)' = everyday* || '$(ONLY)' = forge || '$(ONLY)' = llama ]] || { scripts/setup.sh test && scripts/setup.sh real; }
	@[[ '$(or $(ONLY),forge)' != forge ]] || scripts/setup.sh forge
	@[[ '$(or $(ONLY),llama)' != llama ]] || scripts/setup.sh llama
	@[[ '$(or $(ONLY),everyday)' != everyday* ]] || { scripts/setup.sh everyday && scripts/setup.sh microvm; }
	@[[ '$(or $(ONLY),harnesses)' != harnesses* ]] || scripts/setup.sh harnesses
	@scripts/test-real.sh '$(ONLY)'

test-gpu: build ## Test sandboxes on this machine's NVIDIA cards TEST_GPU_IMAGE=oci:DIRECTORY
	@[ -n '$(TEST_GPU_IMAGE)' ] || { echo 'set TEST_GPU_IMAGE to a local image with PyTorch and nvcc: see docs/testing.md#gpus' >&2; exit 2; }
	@scripts/setup.sh core
	@scripts/test.sh ./test/gpu -count=1 -v

test-slice: build ## Run a seeded slice of the long tests [TEST_SEED=n]
	@scripts/setup.sh test
	@scripts/setup.sh release
	@scripts/shards.sh slice
	@scripts/shards.sh only internal/platform/decode:Fuzz


test-package: build package ## Check the files in dist/, and run sandboxes from the tarball and from the image under Docker
	@scripts/setup.sh test
	@scripts/setup.sh docker
	@scripts/test-deploy.sh ./test/deploy/dist ./test/deploy/docker -skip 'TestMakeInstall|TestGoInstall|TestArm64Runs|TestCompose|CgroupV2'

test-deploy: build package ## Install the package under systemd in an emulated machine, and the chart on Kubernetes [PKG=./dir]
	@scripts/setup.sh deploy
	@scripts/setup.sh releases
	@scripts/test-deploy.sh $(or $(PKG),./test/deploy/...) -skip TestArm64Runs

test-debian13: ## Run a target on the last commit, in a Debian 13 that had only Go and make [TARGET=demo]
	@scripts/test-debian13.sh $(or $(TARGET),demo)

check: ## Check formatting, lint, generated code, modules and the manual
	@scripts/setup.sh check
	@scripts/check.sh

docs: ## Build the manual as a site with search, and check its links
	@scripts/setup.sh docs
	@scripts/docs.sh

generate: ## Regenerate code and reference documents
	@scripts/setup.sh check
	@scripts/generate.sh

bench: build ## Run the benchmarks behind the published figures
	@scripts/setup.sh bench
	@scripts/bench.sh

clean: ## Remove build output, installed tools and caches
	@rm -rf bin dist .tools .cache web/.tmp web/node_modules web/src/api/generated internal/frontends/console/dist/app "$$(go env GOCACHE)/paddock-links"
