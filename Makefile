# The entry point for all tasks. Each target first installs what is missing, and prints nothing if nothing is.
ifeq ($(filter oneshell,$(.FEATURES)),)
$(error this needs GNU make 3.82 or newer, but make is $(MAKE_VERSION); on macOS, run `brew install make` and type gmake)
endif
SHELL := /bin/bash
.ONESHELL:
.SHELLFLAGS := -euo pipefail -c
.NOTPARALLEL:
export PATH := $(HOME)/.cargo/bin:$(PATH)
# The compiler is faster with huge pages. The allocator of the server reads another variable.
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage/enabled),)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif
# These are separate steps, because a failure inside of "eval $(…)" would not stop the target.
ready = scripts/setup; exports=$$(scripts/rocksdb); eval "$$exports"
python = python-3.11
python_with_venv = $(python) python3/ensurepip:python3-venv
# The program is not optimized, so it compiles in half the time. `make dist` builds the optimized one.
program = scripts/build
processors = $$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
# PROGRAMS names another folder with holdfast, holdfast-host and jepsen, such as that of `scripts/dist --harness`.
programs = $${PROGRAMS:-$${CARGO_TARGET_DIR:-target}/debug}
bin = "$(programs)/holdfast"
debug_packages = "$${CARGO_TARGET_DIR:-target}/debug/package"
server = $(if $(PROGRAMS),true,$(program))
harness = $(if $(PROGRAMS),,$(program) --bin jepsen)
jepsen = "$(programs)/jepsen"
# The simulation of clusters replaces disks, networks and clocks at compile time, so it has a target folder of its own.
simulated = export CARGO_TARGET_DIR="$${CARGO_TARGET_DIR:-target}/sim" RUSTFLAGS="--cfg holdfast_sim --cfg tokio_unstable"
simulator_options = --profile sim -p holdfast-sim
simulator = cargo build $(simulator_options)
simulate = "$$CARGO_TARGET_DIR/sim/jepsen-sim"
simulate_clusters = $(simulate) --jobs $(processors)

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile)
# What most people need.
usual_targets = demo demo-python demo-typescript test test-all quick fix lint ci chaos dist wheel npm package book
help:
	@for target in $(usual_targets); do awk -F ':.*## ' -v name=$$target '$$1 == name { printf "  %-18s%s\n", $$1, $$2 }' Makefile; done
	printf '\n`make help-all` also lists the single checks and tests, the tests under faults, and the benchmarks.\n'
help-all:
	@awk -F ':.*## ' '/^## / { print "\n" substr($$0, 4) } /^[a-z-]+:.*## / { printf "  %-24s%s\n", $$1, $$2 }' Makefile

## Everyday tasks
demo: ## runs 30 orders on three nodes, kills the leader and audits the result (KILL=worker kills a worker; STAY=1 lets you do it again in the console)
	@$(ready)
	$(program)
	$(bin) demo --orders 30 --kill $(or $(KILL),leader) $(if $(STAY),,--exit)
demo-python: ## creates a project in Python with the build of the demo, and executes its first run (PROJECT=shop-python)
	@scripts/setup $(python_with_venv) strip:binutils
	$(ready)
	$(program)
	exec scripts/first-project python "$${PROJECT:-shop-python}"
demo-typescript: ## does the same in TypeScript (Node.js 26; PROJECT=shop-typescript)
	@scripts/setup python3 strip:binutils
	scripts/tools/node-modules typescript packing
	$(ready)
	$(program)
	exec scripts/first-project typescript "$${PROJECT:-shop-typescript}"
test: ## tests the product in Rust, Python and TypeScript, with killed leaders and workers (ONLY=… selects any Rust tests by name)
	@scripts/setup $(python_with_venv)
	$(ready)
	$(if $(ONLY),scripts/test/rust '$(ONLY)',scripts/test/tiers first)
test-all: ## runs all ordinary tests; like `make test`, it needs no Docker, display or network service
	@scripts/setup /proc $(python_with_venv)
	$(ready)
	scripts/test/tiers first second
quick: ## runs the tests that need no RocksDB: those of the core, the stored formats, the messages, the client library and the manual
	@scripts/setup $(python)
	python3 scripts/test/run_tests.py -- -p holdfast-formats -p holdfast-scheduler -p holdfast-codec -p holdfast-proto -p holdfast -p holdfast-checks --all-features --tests
fix: ## formats the code and applies lints
	@scripts/setup $(python_with_venv)
	$(ready)
	scripts/check/python --fix
	scripts/check/typescript --fix
	cargo fmt --all
	cargo fmt --manifest-path scripts/compare/restate/Cargo.toml
	cargo clippy --workspace --all-targets --all-features --fix --allow-dirty --allow-staged

## Everything
ci_parts = test second-tier-rust second-tier-typescript test-budgets test-namespaces test-console-short test-releases \
  judge-ci test-bank-ci faults
ci_early_parts = check-format check-typescript check-dependencies check-workflows second-tier-python test-databases test-nginx \
  test-openapi test-manifests test-wheels test-demo-typescript
ci_background_parts = build-tests check-rust check-python sim-ci
selected = $(if $(PART),$(filter $(PART),$1),$1)
ci: ## runs the demo, and everything else that CI runs (PART=… selects one of the parts that `make list-ci` prints)
	@scripts/ci '$(call selected,$(ci_early_parts))' '$(call selected,$(ci_parts))' '$(call selected,$(ci_background_parts))'
list-ci:
	@printf '%s\n' $(filter-out build-tests,$(ci_early_parts) $(ci_parts) $(ci_background_parts))
build-tests:
	@$(ready)
	scripts/test/rust --build --bin jepsen --bin jepsen-judge --bin budgets --example released
second-tier-%:
	@LANGUAGES=$* $(MAKE) --no-print-directory test-second-tier
night: ## runs what is too long for CI, with new seeds (root; ONLY=… selects parts, SEED=… repeats a night)
	@scripts/night $(ONLY)

## Build (PGO=yes gives faster programs, and takes twice as long; `make release` and `make compare` use it unless PGO=no)
dist: ## builds the optimized programs of all packages in target/bin
	@echo 'dist: this builds the server; `make check-console` builds the web console' >&2
	scripts/dist
wheel: ## packs them as two wheels, in target/package
	@scripts/setup python3/ensurepip:python3-venv
	scripts/pack/wheels
npm: ## packs them as an npm package, in target/package (Node.js 26)
	@scripts/setup python3
	scripts/pack/npm
package: wheel ## packs the wheels and a Debian package, in target/package
	@scripts/setup dpkg-shlibdeps:dpkg-dev python3
	scripts/pack/debian
release: check-dependencies ## packs all packages, tests the packed files, and prints their checksums; publishes nothing (root)
	@scripts/setup $(python_with_venv) dpkg-shlibdeps:dpkg-dev pgrep:procps ip:iproute2 iptables
	$(ready)
	cargo build --workspace --all-features --example languages
	scripts/release
book: ## builds the documentation in target/book; installs mdbook first if it is missing
	@scripts/setup
	command -v mdbook >/dev/null || cargo install mdbook --version 0.5.4 --locked --no-default-features --features search
	mdbook build docs
kubernetes-alerts: ## writes the alerts of deploy/monitoring/alerts.yml to the rules for Kubernetes
	@scripts/pack/kubernetes-alerts >deploy/kubernetes/monitoring/rules.yaml
bench: wheel ## prints the figures of docs/operate/performance.md; measures Restate as well if PEERS_DIR has restate3.sh
	@scripts/bench "$${CARGO_TARGET_DIR:-target}/package" $(if $(PEERS_DIR),'$(PEERS_DIR)/restate3.sh')
compare: ## measures Holdfast in turns with Restate, DBOS and an earlier release (docs/internals/comparisons.md has the variables; Node.js 26, micromamba)
	@scripts/setup $(python_with_venv)
	PYTHONPATH=scripts exec python3 -m compare $(if $(ONLY),--only $(ONLY)) $(if $(PROGRAMS),--programs '$(PROGRAMS)') \
	  $(if $(RELEASE_PROGRAMS),--release-programs '$(RELEASE_PROGRAMS)') $(if $(RELEASE),--release $(RELEASE)) \
	  $(if $(PEERS),--peers $(PEERS)) $(if $(PARTITIONS),--partitions $(PARTITIONS)) \
	  $(if $(RESTATE_PARTITIONS),--restate-partitions $(RESTATE_PARTITIONS)) \
	  $(if $(LOADS),--loads $(LOADS)) $(if $(SECS),--secs $(SECS)) $(if $(ROUNDS),--rounds $(ROUNDS))

## Check without running
lint: check-format check-python check-typescript check-dependencies check-workflows check-rust ## checks formatting and lints; changes no files
check-rust: ## checks the lints of all Rust code
	@$(ready)
	cargo clippy --workspace --all-targets --all-features $(if $(LINT_TARGET_DIR),--target-dir '$(LINT_TARGET_DIR)') -- -D warnings
check-format: ## checks the formatting of all Rust code
	@scripts/setup
	cargo fmt --all --check
	cargo fmt --manifest-path scripts/compare/restate/Cargo.toml --check
check-python: ## checks the formatting, the lints and the types of all Python code
	@scripts/setup $(python_with_venv)
	scripts/check/python
check-typescript: ## checks the formatting, the lints and the types of the TypeScript package (Node.js 26)
	@scripts/check/typescript
check-dependencies: ## checks the licences and the sources of all crates, and that none is banned
	@scripts/setup
	scripts/check/dependencies bans licenses sources
check-workflows: ## checks the workflows for GitHub (needs actionlint, or micromamba)
	@scripts/check/workflows
check-advisories: ## checks that no crate has a known vulnerability; downloads the database of RustSec
	@scripts/setup
	scripts/check/dependencies advisories
check-console: ## checks, tests and builds the web console, and compares console/dist with the committed files (Node.js 26)
	@scripts/test/console
check-mac: ## checks that the client, the host and the server compile for macOS (needs its target of rustup, or micromamba)
	@scripts/setup
	scripts/check/mac
check-simulation: ## checks that the simulation of clusters compiles
	@$(ready)
	$(simulated)
	cargo check $(simulator_options)
check-no-failpoints: ## checks that the optimized server contains no failpoints, as each of its builds does
	@scripts/dist --server

## Test one part
test-second-tier: ## runs the tests that `make test-all` has in addition to those of `make test`
	@scripts/setup /proc $(python_with_venv)
	$(ready)
	scripts/test/tiers second
test-long: ## runs the Rust tests that `make test-all` leaves out, because they compile a project, or play a campaign of faults or of seeds
	@scripts/setup /proc $(python)
	$(ready)
	scripts/test/rust --long
	cargo test --workspace --all-features --test core_simulation -- --ignored
	cargo test --workspace --all-features --test cluster_simulation
	$(MAKE) --no-print-directory sim-core
test-budgets: ## compares commands, rows, bytes, frames and allocations with their budgets (Node.js 26; UPDATE=1 changes them)
	@scripts/setup $(python)
	$(ready)
	scripts/test/budgets rust python typescript $(if $(UPDATE),--update)
test-instructions: ## does the same for the instructions of a node and of Python (Linux on x86-64, micromamba)
	@scripts/setup $(python) valgrind
	$(ready)
	scripts/test/budgets node-instructions python-instructions $(if $(UPDATE),--update)
test-python: ## runs only the tests of the Python package (ONLY=… selects some by name)
	@scripts/setup $(python_with_venv)
	$(ready)
	scripts/test/python $(if $(ONLY),-k '$(ONLY)')
test-python-versions: ## runs the tests of the Python package with the oldest and the newest Python (needs both, or micromamba)
	@scripts/setup $(python_with_venv)
	$(ready)
	scripts/test/python-versions --numprocesses 2 --dist worksteal
test-newest-python: ## runs the quick tests of the Python package with the newest Python
	@scripts/setup $(python_with_venv)
	$(ready)
	VERSIONS=3.15 scripts/test/python-versions -m quick --numprocesses 2
test-typescript: ## runs the tests of the TypeScript package and of its examples (Node.js 26; ONLY=… selects files and tests by name)
	@scripts/setup $(python)
	$(ready)
	$(program) --example languages
	scripts/test/typescript $(if $(ONLY),'--only=$(ONLY)')
test-typescript-examples: ## tests the examples in TypeScript that are projects, and the commands of the quickstart and the tutorial (Node.js 26)
	@scripts/setup $(python_with_venv) strip:binutils
	$(ready)
	$(program)
	scripts/try/examples $(bin)
	cargo test --workspace --all-features --test builds -- --ignored in_typescript
test-console: ## builds console/dist, compares it with the committed files, and tests the console in Chromium with three nodes (ONLY=sign-in selects files by name)
	@$(ready)
	$(program) --example checkout
	scripts/test/console $(bin) $(if $(ONLY),'$(ONLY)')
test-console-short: ## does the same as `make test-console`, but only with the browser tests that have the tag @short
	@$(ready)
	$(program) --example checkout
	scripts/test/console $(bin) --grep @short
test-agent-page: ## tests the page of the example agent in Chromium, while its worker is killed
	@scripts/setup $(python_with_venv) chromium
	$(ready)
	scripts/test/python -m browser python/examples/agent
test-providers: ## tests the adapters for agents with the libraries of OpenAI, Anthropic and Google, against a mock with faults
	@scripts/setup $(python_with_venv)
	$(ready)
	scripts/test/providers
	$(program)
	PROVIDERS=all scripts/test/typescript test/ai/providers.test.ts test/ai/chat.test.ts
test-releases: ## tests the data of all releases, and the programs and interfaces of the last one
	@scripts/setup /proc $(python_with_venv) faketime ip:iproute2
	$(ready)
	scripts/test/releases
test-last-release: ## builds the last release, and tests its workers and nodes together with this one
	@scripts/setup /proc $(python_with_venv) faketime ip:iproute2
	$(ready)
	scripts/test/releases --last
test-wheels: ## tries `make demo-python`, and installs its wheels without Rust (WHEELS=FOLDER tries these instead, as root)
	@scripts/setup $(python_with_venv) strip:binutils pgrep:procps
	$(if $(WHEELS),,$(ready); $(server); scripts/try/first-project python)
	scripts/try/wheels $(if $(WHEELS),'$(WHEELS)',$(debug_packages))
	scripts/try/pip-git --without-cargo
test-demo-typescript: ## tries `make demo-typescript` (Node.js 26)
	@scripts/setup python3 strip:binutils pgrep:procps
	$(ready)
	$(server)
	scripts/try/first-project typescript
test-npm: ## tries `make demo-typescript`, and installs its package with npm and Yarn (TARBALL=FILE tries this one instead)
	@scripts/setup python3 strip:binutils pgrep:procps
	$(if $(TARBALL),,$(ready); $(program); scripts/try/first-project typescript)
	scripts/try/npm $(if $(TARBALL),'$(TARBALL)',$(debug_packages)/holdfast-*.tgz)
test-projects: ## installs the packed files into projects as people have them, and runs their tests (Node.js 26; PostgreSQL or micromamba)
	@scripts/setup $(python_with_venv) strip:binutils
	$(ready)
	$(program)
	scripts/pack/npm $(bin) $(debug_packages)
	scripts/try/projects $(debug_packages)/holdfast-*.tgz
	scripts/pack/wheels $(bin) $(debug_packages)
	scripts/try/django $(debug_packages)
test-pip-git: ## installs the Python package with pip from a git repository, which builds its host
	@scripts/setup $(python_with_venv)
	scripts/try/pip-git
test-debian-package: ## installs, starts, upgrades and removes the Debian package in a Debian system of its own (root)
	@scripts/setup debootstrap systemd-nspawn:systemd-container dpkg-shlibdeps:dpkg-dev strip:binutils
	$(if $(PROGRAMS),,$(ready); $(program))
	scripts/try/debian $(bin)
test-container-image: ## packs the container image, and audits orders on three nodes in it while the leader is killed (root; ENGINE=docker)
	@export ENGINE=$(or $(ENGINE),podman)
	scripts/setup python3 strip:binutils debootstrap
	[ "$$ENGINE" != podman ] || scripts/setup podman runc iptables /usr/lib/podman/netavark:netavark /usr/lib/podman/aardvark-dns:aardvark-dns
	$(if $(PROGRAMS),,$(ready); $(program))
	archive=$$(scripts/pack/image $(bin) $(debug_packages))
	ARCHIVE=$$archive docker/try
test-manifests: ## validates the Kubernetes manifests and docker/compose.yaml, with their commands and settings
	@scripts/setup $(python_with_venv)
	$(ready)
	$(server)
	scripts/test/manifests $(bin)
test-monitoring: ## tests the alerts and the dashboard with Prometheus and three nodes
	@scripts/setup promtool:prometheus
	$(ready)
	promtool check config deploy/monitoring/prometheus.yml
	promtool test rules deploy/monitoring/alerts.test.yml deploy/kubernetes/monitoring/pod-alerts.test.yml
	cargo test --workspace --all-features --test program -- --ignored prometheus_
test-openapi: ## validates docs/openapi.json, and starts a run with a Python client that is generated from it
	@scripts/setup $(python_with_venv)
	$(ready)
	$(server)
	scripts/test/openapi $(bin)
test-namespaces: ## tests what needs namespaces: packet rules of the tests under faults, and signals in containers (root)
	@scripts/setup /proc ip:iproute2 iptables
	$(ready)
	cargo test --workspace --all-features --test netns -- --include-ignored --test-threads=1
	cargo test --workspace --all-features --test program -- --ignored first_process --test-threads=1
test-databases: ## tests steps that write to PostgreSQL and SQLite, in Python and TypeScript (Node.js 26; PostgreSQL or micromamba)
	@scripts/setup /proc $(python_with_venv)
	$(ready)
	scripts/test/databases
test-nginx: ## tests deploy/nginx with workers and clients that reach nothing but nginx (root, Node.js 26; LENGTH=long adds the long tests)
	@scripts/setup /proc $(python_with_venv) ip:iproute2 iptables curl
	$(ready)
	$(server)
	scripts/test/nginx $(if $(filter long,$(LENGTH)),,-m 'not long') $(if $(ONLY),-k '$(ONLY)')

## Test under faults
chaos: sim-short ## simulates the core and whole clusters, then tests real processes under faults (PROFILE=ci, night, failpoints, rest or release)
	@scripts/setup /proc $(python_with_venv)
	$(ready)
	$(harness)
	scripts/test/faults
sim-core: ## simulates 200 seeds of the core, without an optimized build
	@$(ready)
	$(harness)
	$(jepsen) sim --seeds 0..200
sim-short: ## simulates the core (SEEDS=0..2000), all scenarios, and whole clusters (CLUSTERS=0..30)
	@$(ready)
	$(simulated)
	$(simulator)
	$(simulate) core $(if $(FOR),--seeds 0..50000 --for $(FOR),--seeds $(or $(SEEDS),0..2000))
	$(simulate_clusters) --scenario all
	$(simulate_clusters) --seeds $(or $(CLUSTERS),0..30)
sim-ci: ## does the same with the few seeds that CI plays, and runs the short tests of the simulator
	@$(MAKE) --no-print-directory sim-short SEEDS=0..200 CLUSTERS=0..5
	$(simulated)
	cargo test $(simulator_options) --test core_simulation
judge-ci: ## plays the saved cases and a few generated programs in all languages (Node.js 26)
	@scripts/setup $(python)
	$(ready)
	$(program) --bin jepsen-judge
	PROGRAMS="$(programs)" JOBS=$(processors) scripts/test/judge 1 1000 200 60
judge: ## plays 110,000 generated programs with an optimized build (SEED=1, SEEDS="100000 5000 5000")
	@scripts/setup $(python)
	$(ready)
	cargo build --profile harness -p holdfast-judge -p holdfast --features holdfast/host --bin jepsen-judge --bin holdfast-host
	PROGRAMS="$${CARGO_TARGET_DIR:-target}/harness" JOBS=$(processors) scripts/test/judge $(or $(SEED),1) $(or $(SEEDS),100000 5000 5000)
test-guest-faults: ## briefly tests workers in Python and TypeScript under faults (Node.js 26)
	@scripts/setup /proc $(python_with_venv)
	$(ready)
	$(harness)
	scripts/test/python jepsen/python
	scripts/test/typescript test/faults/under-faults.ts
python-faults: ## tests workers in Python under faults, for about ten minutes
	@scripts/setup /proc $(python)
	$(ready)
	$(harness)
	PROGRAMS="$(programs)" SEED=$(or $(SEED),42) scripts/test/python-faults
typescript-faults: ## tests workers in TypeScript under faults, for about ten minutes (Node.js 26)
	@$(ready)
	$(harness)
	FAULTS=long SEED=$(or $(SEED),42) scripts/test/typescript test/faults/under-faults.ts
test-recipes: ## counts the effects of the guides' recipes in all languages, with a crash of the worker at every moment
	@scripts/setup $(python_with_venv)
	$(ready)
	export CRASH_EVERYWHERE=1
	scripts/test/rust client/guides
	scripts/test/python python/examples/guides/test_recipes.py
	scripts/test/typescript examples/guides/recipes.test.ts
test-bank: ## only audits payments through faults, deploys and restores, in all languages (LENGTH=long, SEED=1)
	@scripts/setup /proc $(python)
	$(ready)
	$(harness)
	scripts/test/bank $(LENGTH)
test-bank-ci: ## does the same with workers in Rust, and in one short test run with workers in Python
	@$(MAKE) --no-print-directory test-bank LENGTH=ci
test-sites: ## audits payments while whole sites are cut off or killed, and measures steps and failovers (root; LENGTH=long, SEED=1)
	@scripts/setup /proc $(python) ip:iproute2 iptables
	$(ready)
	$(harness)
	scripts/test/bank sites-$(or $(LENGTH),short)
faults: ## only tests real processes with workers in Rust under faults (PROFILE=ci, JOBS=1 at the same time)
	@scripts/setup /proc ip:iproute2 iptables faketime strace
	$(ready)
	$(harness)
	$(if $(filter-out ci,$(PROFILE)),scripts/released >/dev/null)
	$(jepsen) run --bin $(bin) --profile $(or $(PROFILE),ci) --seed $(or $(SEED),42) --jobs $(or $(JOBS),$(processors))
test-failpoints: ## tests the faults that need a server with failpoints, alone and with the other faults
	@$(MAKE) --no-print-directory faults PROFILE=failpoints JOBS=$(or $(JOBS),1)
sim: ## simulates the core (SEEDS=0..100000) and whole clusters (CLUSTERS=0..200)
	@[ "$$(uname)" != Linux ] || scripts/setup faketime
	$(ready)
	$(simulated)
	env -u SEEDS cargo test $(simulator_options) --test core_simulation --test cluster_simulation
	$(simulator)
	$(simulate) core --seeds $(or $(SEEDS),0..100000)
	$(simulate_clusters) --seeds $(or $(CLUSTERS),0..200)
test-mixed-cluster: ## tests a cluster whose nodes change between this release and the last one, while leaders are killed
	@$(ready)
	$(harness)
	scripts/released >/dev/null
	$(jepsen) run --bin $(bin) --workload mix --nemesis mixed-cluster,kill-leader --duration $(or $(FOR),100s) --seed $(or $(SEED),42)
test-crash-images: ## tests the disk of a node after power cuts and with damaged files (IMAGES=1200)
	@scripts/setup /proc strace
	$(ready)
	$(harness)
	$(jepsen) images --bin $(bin) --images $(or $(IMAGES),1200)
test-planted-bugs: ## plants bugs in a copy of the sources, and checks that the tests find them
	@$(ready)
	$(harness)
	$(jepsen) selftest --tests --clusters
test-planted-bugs-real: ## checks that test runs with real processes find their planted bugs (root)
	@scripts/setup /proc ip:iproute2 iptables faketime strace
	$(ready)
	$(harness)
	$(jepsen) selftest --real
fuzz: ## gives arbitrary bytes to every decoder (FOR=1m of processor time for each)
	@$(ready)
	$(harness)
	$(jepsen) fuzz --for $(or $(FOR),1m) $(if $(SEED),--seed $(SEED))
fuzz-api: ## sends a node random HTTP requests, and compares its responses with docs/openapi.json
	@scripts/setup $(python_with_venv)
	$(ready)
	$(program)
	scripts/test/fuzz-api $(bin) $(if $(SEED),--seed $(SEED))
