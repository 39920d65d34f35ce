# The everyday commands. `make help` lists them; each bootstraps what it needs into .venv.
SHELL := /bin/bash
.DEFAULT_GOAL := help
VENV := .venv
PYTHON := $(VENV)/bin/python
STAMP := $(VENV)/.installed
ALIASES := $(VENV)/.installed-aliases
NATIVE := objstore_core/base/c/_native.abi3.so
ZENSICAL := $(VENV)/docs/bin/python -m zensical
FIND_PYTHON = bash requirements/interpreter.sh
# Tests start hundreds of processes; under PYTHONDONTWRITEBYTECODE each would compile the source again.
unexport PYTHONDONTWRITEBYTECODE
COMPILE = $(PYTHON) -m compileall -q -j 0 $(dir $(wildcard */__init__.py))
# Three even on two cores, because many tests wait for other processes.
PYTEST_WORKERS ?= 3
# Tests run shuffled, the same way each time: what passed here is what passes elsewhere. Other numbers try other orders.
TEST_SEED ?= 20261121
PYTEST_FLAGS ?= -rfEs -n $(PYTEST_WORKERS) --dist loadfile --no-loadscope-reorder --timeout 300 --randomly-seed $(TEST_SEED)
# TESTS=PATH runs all tests below PATH, whichever suite they belong to (see tests/system.txt and tests/slow.txt).
TESTS ?=
SELECT = $(or $(TESTS),--suite $(1) tests)
PYTEST = $(PYTHON) -m pytest $(PYTEST_FLAGS) --timings build/timings/$@.jsonl $(ARGS)
COVERAGE := $(PYTHON) -m coverage

.PHONY: help venv venv-dev run run-regions run-cluster venv-test servers test test-system test-slow test-quick test-extended coverage lint types docs docs-serve format bench soak dist publish chaos damage-sweep host-campaign life-campaign release-check cluster-test deploy-check pythons-test image-test compose-test systemd-test helm-test clients conformance swift-conformance fuzz lock clean

help: ## List these commands
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

venv: $(STAMP) $(ALIASES) $(NATIVE) ## Create .venv with the dependencies for running and testing

# An environment whose Python is too old or gone is replaced. Its servers stay, because stores run on them.
$(STAMP): requirements/base.txt requirements/test.txt
	@python="$$($(FIND_PYTHON))"; \
	if [ -z "$$python" ]; then echo "objstore needs Python 3.14 or newer with the venv module: see docs/index.md." >&2; exit 1; fi; \
	if ! $(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null; then \
		echo "Making $(VENV) with $$($$python --version)"; \
		mkdir -p $(VENV) && find $(VENV)/ -mindepth 1 -maxdepth 1 ! -name 'servers*' -exec rm -rf {} + \
		&& "$$python" -m venv --upgrade-deps $(VENV) || exit 1; fi
	@echo "Installing the pinned dependencies into $(VENV)"
	@$(PYTHON) -m pip install --quiet --disable-pip-version-check --prefer-binary \
		-r requirements/base.txt -r requirements/test.txt
	@touch $@

# As in a wheel, the import paths of earlier releases work as soon as Python starts.
$(ALIASES): objstore_aliases.py requirements/objstore_aliases.pth $(STAMP)
	@cp $(filter-out $(STAMP),$^) "$$($(PYTHON) -c 'import sysconfig; print(sysconfig.get_path("purelib"))')"
	@touch $@

# Renamed into place, because a running store may have the old file mapped.
$(NATIVE): $(wildcard $(dir $(NATIVE))*.[ch]) | $(STAMP)
	@$(CC) -O2 -Wall -Wextra -shared -fPIC -fvisibility=hidden $(filter %.c,$^) -o $@.new \
		-I"$$($(PYTHON) -c 'import sysconfig; print(sysconfig.get_path("include"))')" && mv $@.new $@ \
		|| echo "The optional C extension was not built (it needs gcc and Python's headers). Large transfers will be slower." >&2

venv-dev: venv $(VENV)/.installed-dev

$(VENV)/.installed-dev: $(STAMP) requirements/dev.txt
	@$(PYTHON) -m pip install --quiet --disable-pip-version-check --prefer-binary -r requirements/dev.txt
	@touch $@

run: venv ## Start the whole store on this machine (Ctrl-C stops it, a second run resumes it)
	@exec $(PYTHON) -m objstore_site.local $(ARGS)

run-regions: venv ## Start two stores that replicate the bucket `shared`; with ARGS=--joined, two cells
	@exec $(PYTHON) -m objstore_site.local.regions $(ARGS)

run-cluster: venv ## Start a highly available cluster of three hosts on loopback addresses
	@exec $(PYTHON) -m objstore_site.local.cluster $(ARGS)

# What tests need beyond `make venv`, and a store does not: clients that are large, or want another botocore.
$(VENV)/.installed-clients: $(STAMP) requirements/clients.txt requirements/clients-s3fs.txt
	@echo "Installing the clients that the tests try"
	@$(PYTHON) -m pip install --quiet --disable-pip-version-check --prefer-binary -r requirements/clients.txt
	@$(PYTHON) -m tests.clients.installed s3fs
	-@$(PYTHON) -m tests.clients.installed s5cmd vault rclone
	@touch $@

venv-test: venv servers $(VENV)/.installed-clients

servers: venv ## Fetch the PostgreSQL and Redis that the tests run on, even if the machine has its own
	-@$(PYTHON) -m objstore_site.local.fetch

test: $(if $(TESTS),venv-test,servers) ## Test every package on real PostgreSQL and Redis, within ten minutes
	@$(COMPILE)
	$(PYTEST) $(call SELECT,main)

test-system: venv-test ## Run the other tests of CI: clusters, faults, upgrades, real clients and a browser
	@$(COMPILE)
	$(PYTEST) $(call SELECT,system)

test-slow: venv-test ## Run the files that CI has no time for: large matrices, rare scenarios and further whole stores
	@$(COMPILE)
	$(PYTEST) $(call SELECT,slow)

# Measuring slows every process down, hence the longer timeout. A failed test fails the target, but after the report.
MEASURE = $(COVERAGE) run -m pytest $(PYTEST_FLAGS) --timeout 900 --junitxml build/coverage/$(1).xml $(call SELECT,$(1))

coverage: venv-test ## Run `test`, `test-system` and `test-slow`, and report line and branch coverage by package
	@$(COMPILE)
	@rm -rf build/coverage
	status=0; \
	$(call MEASURE,main) || status=$$?; \
	$(if $(TESTS),,$(call MEASURE,system) || status=$$?; $(call MEASURE,slow) || status=$$?;) \
	$(COVERAGE) combine --quiet && $(PYTHON) -m tests.support.coverage_report && exit $$status

test-quick: servers ## A part of `test`: the architecture, the lower layers and the S3 protocol, without a live store
	@$(COMPILE)
	$(PYTHON) -m pytest $(PYTEST_FLAGS) -m "not (chaos or clients or cluster or extended)" --suite main tests \
		$(addprefix --ignore tests/,smoke objstore_site objstore_features objstore_api/s3/live objstore_api/rest objstore_api/swift objstore_api/graphql objstore_api/dashboard)

test-extended: venv-test ## Run the slow variants of the whole-store tests, and the manual's slower examples
	@$(COMPILE)
	$(PYTEST) -m extended $(or $(TESTS),tests)

lint: venv-dev ## Check formatting, style, the import layers and the released Python names
	$(VENV)/bin/ruff format --check .
	$(VENV)/bin/ruff check .
	$(VENV)/bin/lint-imports
	$(PYTHON) -m tests.released_api

format: venv-dev ## Format the code and apply automatic lint fixes
	$(VENV)/bin/ruff format .
	$(VENV)/bin/ruff check --fix .

types: venv-dev ## Run strict mypy on the source, except for the older modules that pyproject.toml lists
	$(VENV)/bin/mypy

$(VENV)/docs/.installed: $(STAMP) requirements/docs.txt
	@echo "Installing Zensical into $(VENV)/docs"
	@$(PYTHON) -m venv --clear --without-pip $(VENV)/docs
	@$(PYTHON) -m pip --python $(VENV)/docs/bin/python install --quiet --disable-pip-version-check --prefer-binary -r requirements/docs.txt
	@touch $@

docs: $(VENV)/docs/.installed ## Build the manual into build/docs; a broken link or anchor fails the build
	$(PYTHON) docs/theme/stage.py
	$(ZENSICAL) build --clean --strict

docs-serve: $(VENV)/docs/.installed ## Serve the manual at http://127.0.0.1:8000
	$(PYTHON) docs/theme/stage.py
	$(ZENSICAL) serve $(ARGS)

bench: venv-test ## Compare with MinIO, SeaweedFS and Garage; ARGS=--full adds memory, sustained writes and listings
	$(PYTHON) -m benchmarks $(ARGS)

$(VENV)/plots/.installed: $(STAMP) requirements/plots.txt
	@$(PYTHON) -m venv --clear --without-pip $(VENV)/plots
	@$(PYTHON) -m pip --python $(VENV)/plots/bin/python install --quiet --disable-pip-version-check --prefer-binary -r requirements/plots.txt
	@touch $@

SOAK_DIR ?= build/soak

soak: servers $(VENV)/plots/.installed ## Run one store for two hours, plot what it holds into build/soak, and fail if that grows
	@rm -f "$(SOAK_DIR)/samples.jsonl" "$(SOAK_DIR)/soak.png"
	$(PYTHON) -m benchmarks.soak $(ARGS) --out "$(SOAK_DIR)"; status=$$?; \
	if [ -s "$(SOAK_DIR)/samples.jsonl" ]; then $(VENV)/plots/bin/python -m benchmarks.soak.plot "$(SOAK_DIR)" || exit; fi; exit $$status

# It builds from an export of the commit, so that no untracked file can get into a release.
dist: venv-dev ## Build the wheel, the source archive and SHA256SUMS of this commit into dist/
	@git diff --quiet HEAD -- || { echo "make dist builds a commit, so it needs a git checkout without uncommitted changes." >&2; exit 1; }
	@rm -rf dist build/dist && mkdir -p build/dist/source
	set -o pipefail; git archive HEAD | tar -x -C build/dist/source
	SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) $(VENV)/bin/pyproject-build --quiet --outdir build/dist/files build/dist/source
	@$(PYTHON) -m zipfile --list build/dist/files/*.whl | grep $(NATIVE) > /dev/null \
		|| { echo "The wheel lacks the C extension (it needs gcc and Python's headers)." >&2; exit 1; }
	mv build/dist/files dist && cd dist && sha256sum *.whl *.tar.gz | tee SHA256SUMS

publish: ## Build, try and push both images for amd64 and arm64: make publish REGISTRY=HOST/NAME
	@bash deploy/image-build/publish.sh

chaos: venv ## Run the long fault-injection tests: kills, lost drives, power cuts, bit rot
	$(PYTHON) -m tests.chaos $(ARGS)

release-check: venv ## As root: run all that a release must pass, in parts; it resumes, and ARGS=--list shows the results
	@exec $(PYTHON) -m tests.release_check $(ARGS)

host-campaign: servers ## As root: wipe, roll back, fill, hang and damage one host of a cluster at a time
	$(PYTHON) -c 'from objstore_site.embedded import programs; programs.etcd()'
	unshare --mount --net $(PYTHON) -m tests.hosts $(ARGS)

life-campaign: servers ## As root: one store from MinIO's volume to three hosts, with accidents; ARGS="--seed 2"
	$(PYTHON) -m tests.life.programs
	unshare --mount --net $(PYTHON) -m tests.life $(ARGS)

damage-sweep: servers ## As root: damage each kind of file of a store in turn; needs btrfs-progs
	@$(COMPILE)
	unshare --mount $(PYTHON) -m tests.damage $(ARGS)

cluster-test: venv ## As root: three hosts that are killed, cut off and wiped under load
	$(PYTHON) -m tests.hosts.failovers $(ARGS)

deploy-check: venv ## Try the files in deploy/; needs root, and Debian's prometheus, pgbackrest, nginx and gettext-base
	$(PYTHON) -m pytest --timeout 900 tests/deploy/check_files.py tests/deploy/check_dashboard.py tests/deploy/check_own_servers.py tests/deploy/check_oldest_postgresql.py

pythons-test: venv ## As root: install on conda-forge's oldest and newest supported Python, and use each store; needs micromamba
	$(PYTHON) -m pytest --timeout 1200 $(ARGS) tests/deploy/check_pythons.py

image-test: venv ## As root: build the image with Podman, and test it in containers
	$(PYTHON) -m tests.image.build full slim
	$(PYTHON) -m pytest --timeout 900 $(ARGS) tests/image/check_image.py tests/image/check_minio_volume.py tests/image/check_contents.py tests/image/check_publish.py

compose-test: venv ## As root: run both Compose files under Podman, and kill their containers
	$(PYTHON) -m tests.image.build full postgres redis haproxy host
	$(PYTHON) -m pytest --timeout 1500 $(ARGS) tests/image/check_compose.py tests/image/check_compose_cluster.py

systemd-test: venv ## As root: run the units of deploy/ under systemd in a container
	$(PYTHON) -m tests.image.build full host
	$(PYTHON) -m pytest --timeout 900 $(ARGS) tests/image/check_systemd.py

helm-test: venv ## As root: run the pods of the Helm chart under `podman kube play`
	$(PYTHON) -m tests.image.build full postgres redis
	$(PYTHON) -m pytest --timeout 900 $(ARGS) tests/image/check_helm.py

clients: $(VENV)/.installed-clients ## Test real clients, including rclone, restic, Trino and aws-sdk-js; CLIENTS=full: 5,000 files, 2 GiB
	-@$(PYTHON) -m tests.clients.installed analytics aws-sdk-js rclone restic trino
	CLIENTS=$(CLIENTS) $(PYTHON) -m pytest --timeout 900 -rs -m "not chaos" $(ARGS) tests/clients

conformance: venv ## Run ceph/s3-tests against a temporary store: SUITE=<clone> [ARGS="-k copy"] [FORWARDED=1] [KIT=<another runner>]
	@[ -n "$(SUITE)" ] || { echo "make conformance SUITE=<clone of ceph/s3-tests> [ARGS=\"-k copy\"]" >&2; exit 2; }
	$(PYTHON) -m tests.objstore_api.s3.live.suite "$(SUITE)" "$(KIT)" --arguments="$(ARGS)" $(if $(FORWARDED),--forwarded)

swift-conformance: venv ## Run Swift's functional tests against a temporary store: SUITE=<checkout of openstack/swift> [ARGS="-k Slo"]
	@[ -f "$(SUITE)/test/functional/tests.py" ] || { echo "make swift-conformance SUITE=<checkout of openstack/swift> [ARGS=\"-k Slo\"]" >&2; exit 2; }
	$(PYTHON) -m venv $(VENV)/swift-suite
	$(VENV)/swift-suite/bin/pip install --quiet --disable-pip-version-check --prefer-binary -r "$(SUITE)/requirements.txt" pbr setuptools pytest python-swiftclient boto3
	$(PYTHON) -m tests.objstore_api.swift.suite $(VENV)/swift-suite/bin/python "$(SUITE)" --arguments="$(ARGS)"

$(VENV)/fuzz/bin/schemathesis: $(STAMP)
	$(PYTHON) -m venv $(VENV)/fuzz
	$(VENV)/fuzz/bin/pip install --quiet --disable-pip-version-check schemathesis==4.32.5
	@touch $@

fuzz: $(VENV)/fuzz/bin/schemathesis ## Run schemathesis against the REST API of a temporary store; ARGS="-n 200" tries more
	$(PYTHON) -m tests.objstore_api.rest.fuzz $< $(ARGS)

lock: ## Resolve requirements/*.in afresh and pin the result
	@bash requirements/lock.sh "$$($(FIND_PYTHON))"

clean: ## Remove caches and .venv (never the store's data)
	rm -rf $(VENV) $(NATIVE) build dist .cache *.egg-info .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis
	find . -name __pycache__ -not -path './var/*' -prune -exec rm -rf {} +
