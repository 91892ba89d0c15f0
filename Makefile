# `make help` lists the targets. cargo, pytest and `python3 -m tools.stack` do the work.

TOOL := python3 -m tools.stack
E2E := $(TOOL) pytest tests/e2e

# The crates are compiled in two ways: by default, and so, with the clients of workflow services and the fault points.
ALL_FEATURES := --workspace --features tailcar/fault-points

.DEFAULT_GOAL := help
.PHONY: help
help: ## List the most used targets (ALL=1 for all)
	@awk -F ':.*## ' '/^##@ /{if (group++ == 2 && !"$(ALL)") exit; print "\n" substr($$0, 5)} \
		group && /^[a-z0-9-]+:.*## /{printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@$(if $(ALL),,printf '\n`make help ALL=1` lists the other targets.\n')

##@ Run

# An hour of the generated session shows all that the demo has to show. Your own data is replayed whole.
DEMO_LENGTH = $(if $(DATA)$(findstring --data,$(DEMO_ARGS))$(findstring --minutes,$(DEMO_ARGS)),,--minutes 60)

.PHONY: demo
demo: ## Replay a session end to end while components are killed (DATA=folder for your own, TZ_DATA=zone, CONFIG=file with names or formats)
	$(TOOL) demo $(if $(DATA),--data "$(DATA)") $(if $(TZ_DATA),--zone $(TZ_DATA)) $(if $(and $(DATA),$(CONFIG)),--names "$(CONFIG)") $(DEMO_LENGTH) $(DEMO_ARGS)

.PHONY: market
market: ## Collect and explain a watch list on this machine, and serve its pages (SYMBOLS="AAPL NVDA", CONFIG=file, or both)
	TAILCAR_CONFIG="$$CONFIG" $(TOOL) market "$$SYMBOLS"

.PHONY: dev
dev: ## Start the stack, deploy to it, leave it running and show how to use it
	$(TOOL) dev

.PHONY: stop
stop: ## Stop the stack but keep its data
	$(TOOL) down

.PHONY: prepare
prepare: ## After editing SQL: update schema/, its revision and .sqlx/
	$(TOOL) prepare

##@ Check

# Each test opens several connections, and each new process of PostgreSQL would grow its heap a page at a time.
LARGE_PAGES := GLIBC_TUNABLES=glibc.malloc.top_pad=0x800000:glibc.malloc.hugetlb=1

# `make test` and `make test-slow` run one language's tests at a time.
IN := rust
IN_LANGUAGE = $(or $($@.$(IN)),$(error IN is rust or python, not $(IN)))
test.rust = $(LARGE_PAGES) $(TOOL) test --doc -- --skip=long:: --skip=::medium
test-slow.rust = $(TOOL) test -- long::
test.python = python3 -m tools.stack.python test -m "not slow"
test-slow.python = python3 -m tools.stack.python test -m slow

# Tests often wait for PostgreSQL, so it takes four to keep two cores busy.
test test-medium test-slow test-guarantees: export RUST_TEST_THREADS ?= 4

.PHONY: check
check: check-quick ## Check formatting, lints, types, generated files, the manual and the templates
	$(TOOL) prepare --check
	$(E2E)/manual tests/e2e/template tests/e2e/crate/test_dependencies.py tests/e2e/stack/test_ci.py -m "not slow" -k "not test_reference"
	python3 -m tools.stack.python types

.PHONY: test
test: ## Run the quick Rust tests, with their own PostgreSQL and AWS emulator (IN=python for the Python tests)
	$(IN_LANGUAGE)

.PHONY: test-slow
test-slow: ## Run the Rust tests marked as long (IN=python for the slow Python tests, which need Linux and npm)
	$(IN_LANGUAGE)

.PHONY: faults
faults: ## Kill, freeze or cut off components at every fault point, then check for losses (Linux; N=100, POINTS_N=3, SEED=number, ONLY="words")
	N=$(N) POINTS_N=$(POINTS_N) $(TOOL) run -- $(TOOL) with-temporal cargo test --quiet $(ALL_FEATURES) --test faults -- $(ONLY)

.PHONY: chaos
chaos: export SEED := $(or $(SEED),$(shell python3 -c "import random; print(random.randrange(10**6))"))
chaos: ## Kill components at random under load, then check for losses (Linux; MINUTES=5, SEED=number, ONLY=crowd|market|woken|workers|ordeal)
	MINUTES=$(MINUTES) $(TOOL) run -- cargo test --quiet $(ALL_FEATURES) --test chaos -- $(ONLY)
ifeq ($(ONLY),)
	JOBS=5000 python3 -m tools.stack.python test -k chaos --capture=no --numprocesses=0
	JOBS=2000 THREADS=16 python3 -m tools.stack.python test -k chaos_among_workers --capture=no --numprocesses=0
	JOBS=2000 PRELOAD=1 python3 -m tools.stack.python test -k "worker and not spawned and not preloaded"
endif

.PHONY: compat
compat: ## Upgrade and finish what every release has stored, and run the programs of the last one's manual (Linux; ONLY="words")
	$(E2E)/compat --only="$(ONLY)"

E2E_FOLDERS := $(sort $(notdir $(patsubst %/,%,$(dir $(wildcard tests/e2e/*/test_*.py)))))

.PHONY: test-e2e
test-e2e: ## Run one folder of tests/e2e, such as deploy or pages (Linux; ONLY=folder, or ONLY="folder words" for some of its tests)
	$(if $(ONLY),,$(error choose a folder with ONLY=, from $(E2E_FOLDERS)))
	ONLY= $(E2E)/$(firstword $(ONLY)) --only="$(wordlist 2,$(words $(ONLY)),$(ONLY))"

##@ Use

.PHONY: experiment
experiment: ## Store requests, then crash before sending any message, with and without the outbox
	$(TOOL) experiment

.PHONY: deploy-local
deploy-local: ## Build the functions and deploy template.yaml to the running stack
	$(TOOL) deploy

.PHONY: watch
watch: ## Serve every function by name with cargo lambda watch (FUNCTION=… for its QUEUE_URL)
	$(TOOL) watch $(FUNCTION)

.PHONY: clean-local
clean-local: ## Stop the stack and remove its data and tools
	$(TOOL) down
	rm -rf .tailcar .aws-sam

.PHONY: try-config
try-config: ## Fetch each source of a configuration once and show what would be stored (CONFIG=file or s3://bucket/key)
	TAILCAR_CONFIG="$(CONFIG)" cargo run --quiet --bin collector -- --try

.PHONY: score
score: ## Score the rules and model against a labelled file (DATA=file, CONFIG=…, PRICES="dollars per million tokens in and out")
	TAILCAR_CONFIG="$(CONFIG)" cargo run --quiet --bin news-consumer -- --score "$(DATA)" $(PRICES)

.PHONY: smoke
smoke: ## Smoke-test a deployed stack with no-op jobs (STACK=name in your AWS account; defaults to the `make dev` stack)
	$(TOOL) smoke $(STACK)

##@ Develop

.PHONY: check-quick
check-quick: ## Run the checks that need no build: formatting, Python lints, and the manual's links and reference
	cargo fmt --all --check
	rustfmt --check --edition 2024 tests/e2e/adoption/*.rs
	$(TOOL) lint
	$(E2E)/manual --quiet --only=test_reference

.PHONY: test-medium
test-medium: ## Run the Rust tests marked as medium, which take more than a second each (ONLY=model for the model tests)
	$(LARGE_PAGES) $(TOOL) test --doc -- $(ONLY)::medium

.PHONY: test-guarantees
test-guarantees: ## Run the tests that docs/guarantees.md links to (Linux; ONLY="some of e2e python rust faults chaos")
	python3 -m tools.stack.guarantees $(ONLY)

.PHONY: test-samples
test-samples: ## Run the tests that read real market data, which is not in the repository (DATA=folder with bars/ and news/)
	$(if $(DATA),,$(error name the folder: make test-samples DATA=folder))
	TAILCAR_SAMPLES="$(abspath $(DATA))" TAILCAR_SAMPLE_BARS="$(abspath $(DATA))/bars/us8_2018-04-04_long_naive_et.csv" \
		$(TOOL) test -- --ignored real_day _of_real_

.PHONY: compat-quick
compat-quick: ## Run the part of `make compat` that takes only minutes (ONLY="words")
	$(E2E)/compat -m "not slow" --only="$(ONLY)"

# Coverage counters come from an LLVM pass that stable rustc has. Naming the target keeps them out of build scripts.
FUZZ_TRIPLE = $(shell rustc -vV | sed -n 's/^host: //p')
FUZZ_SECONDS = $$(( $(or $(MINUTES),5) * 60 ))
FUZZ_FLAGS := --cfg fuzzing -Cpasses=sancov-module $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

.PHONY: fuzz
fuzz: ## Run coverage-guided fuzzing of a parser on stable Rust (PARSER=message|records|operator|collector|feed|bars, MINUTES=5)
	mkdir -p target/fuzz/corpus/$(or $(PARSER),records)
	SQLX_OFFLINE=true RUSTFLAGS="$(FUZZ_FLAGS)" cargo run --locked --manifest-path fuzz/Cargo.toml --target-dir target/fuzz \
		--target $(FUZZ_TRIPLE) --bin $(or $(PARSER),records) -- target/fuzz/corpus/$(or $(PARSER),records) \
		-artifact_prefix=target/fuzz/ -max_total_time=$(FUZZ_SECONDS)

.PHONY: fuzz-short
fuzz-short: ## Fuzz each parser for ten seconds
	for parser in $(basename $(notdir $(wildcard fuzz/targets/*.rs))); do $(MAKE) fuzz PARSER=$$parser FUZZ_SECONDS=10 || exit; done

# What the goals at the end of the report compare.
BENCH_GOALS := drain- latency finish-recommended/graphile $(foreach queue,tailcar pgmq,enqueue-rust/$(queue) enqueue-sql/$(queue) row-own/$(queue)) \
	$(foreach queue,tailcar graphile,enqueue-bulk/$(queue) finish-100/$(queue) finish-1000/$(queue))

.PHONY: bench-short
bench-short: ## Measure only the main comparisons, in 8 to 15 minutes once built (ONLY="words" for others)
	python3 -m tools.bench $(or $(ONLY),$(BENCH_GOALS))

##@ Release

# `make compat` has one of these folders, `citus` needs a server of its own, and `weekly` depends on what others have published.
ALL_TESTS := compat chaos "faults POINTS_N=1" test-medium test-slow "test-slow IN=python" experiment \
	$(patsubst %,"test-e2e ONLY=%",$(filter-out compat citus weekly,$(E2E_FOLDERS)))
# Only the weekly workflow runs these.
WEEKLY_TESTS := $(patsubst tests/e2e/%,"test-e2e ONLY=%",$(wildcard tests/e2e/weekly/test_*.py)) fuzz-short bench-build

.PHONY: test-all
test-all: ## Run everything that does not fit in .ci/run; takes hours (Linux; STEPS_AT_ONCE=3)
	@python3 -m tools.stack.runner --keep-going $(ALL_TESTS)

.PHONY: wheels
wheels: ## Build the two Python wheels into target/wheels
	python3 -m tools.stack.python wheels

##@ Measure and generate

.PHONY: bench
bench: ## Benchmark Tailcar against other job queues, with fsync on (JOBS=10000, ROUNDS=3, HISTORY=10000000, RATE=340, SNAPSHOT_MINUTES=5, ONLY="words"; Linux)
	python3 -m tools.bench $(ONLY)

.PHONY: bench-build
bench-build: ## Compile that benchmark without running it
	cargo build --manifest-path tools/bench/Cargo.toml --target-dir target/bench --release --locked

.PHONY: bench-python
bench-python: ## Benchmark the Python worker against Procrastinate and Celery, with fsync on (needs Linux and redis-server; JOBS=4000, ROUNDS=3, PROCESSES=4, ONLY=pattern, OPTIMISED=false)
	python3 -m tools.stack.python bench

.PHONY: bench-market
bench-market: ## Benchmark the market pipeline's functions late in a session and in a market-wide drop (SYMBOLS="80 800 8000"; Linux)
	python3 -m tools.bench.market $(SYMBOLS)

.PHONY: bench-relay
bench-relay: ## Benchmark the relay with the CPU that Lambda allocates at 128 and 256 MB (SNAPSHOT_MINUTES=60 for an hour-long backup, ONLY=worker for sending from a worker, optionally with OPTIMISED=false; Linux)
	python3 -m tools.bench.relay

.PHONY: bench-profiles
bench-profiles: ## Measure latency and count calls for the standard, on-demand and economy profiles
	python3 -m tools.bench.profiles

.PHONY: bench-cost
bench-cost: ## Count a stack's calls, log bytes and metrics, and compare their cost with plain SQS and Lambda; then run slow jobs, hanging jobs and 429s (Linux; ONLY="words" for a subset, such as hang or 429)
	python3 -m tools.bench.cost $(ONLY)

.PHONY: bench-growth
bench-growth: ## Time receiving, and then pages, repair, retention and gauges with millions of jobs (BENCH_JOBS, BENCH_FINISHED for the sizes)
	$(TOOL) run -- cargo bench --profile dev --bench receive --bench growth

.PHONY: bench-schedules
bench-schedules: ## Time a worker with 100,000 stored schedules that are due at once, beside other jobs
	$(TOOL) run -- cargo bench --profile dev --bench schedules

.PHONY: bench-parts
bench-parts: ## Compare parts and steps with ordinary jobs in a worker, and measure its memory as the backlog grows (Linux; ONLY="rates families signals keep takeover")
	python3 -m tools.bench --parts $(ONLY)

.PHONY: measure-functions
measure-functions: ## Measure the size, start-up time and memory of each built function (BUILT=folder)
	$(TOOL) bootstraps $(or $(BUILT),.aws-sam/build)

.PHONY: calendars
calendars: ## Regenerate the built-in exchange calendars from the latest exchange_calendars
	python3 -m venv .tailcar/calendars
	.tailcar/calendars/bin/pip install --quiet --upgrade exchange_calendars
	.tailcar/calendars/bin/python -m tools.stack.calendars

.PHONY: picture
picture: ## Take the README's screenshot of the console (needs Chromium)
	$(TOOL) picture
