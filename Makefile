# Targets are few words; logic is in Go. GO, TAGS and the like come from the environment.
# Variables of the environment with these names are not meant for make.
NAME :=
SEED :=
HOLD :=
BASE :=
BUDGET :=
FUZZTIME := 5s
PREFIX := /usr/local
KEYS :=
VERSION :=
DIST :=
RECIPES := edge openstack
CLIENTS := linux/amd64 darwin/arm64 windows/amd64
# The program, the programs of images, tests and lint are compiled with these flags, so they share one cache.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell go env GOFLAGS) -trimpath)
ROOT := test/sudo
# The emulator that host may unpack there comes before this computer's own.
export PATH := $(CURDIR)/out:$(PATH)
HOST := qemu-system-x86 qemu-utils ovmf swtpm systemd systemd-boot-efi erofs-utils cryptsetup-bin sbsigntool gdisk dosfstools mtools efitools e2fsprogs xfsprogs iproute2 nftables dnsmasq-base xorriso xz-utils zstd gpgv dbus openssl uidmap ipxe mmdebstrap

.PHONY: build help install deb dist run check test soak gate qualify lint fuzz vulncheck bench docs pictures host programs
.PHONY: clean analyze compile host-tools test-tools runner

build: ## compile out/roost
	@echo "Compiling roost: some minutes the first time, and silent; then seconds."
	go build -o out/roost .

help: ## list the targets; test/README.md has the details
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "%-10s %s\n", $$1, $$2 }' Makefile

install: ## install roost and its manual below PREFIX=/usr/local
	go run ./builder/install -prefix '$(PREFIX)' -destdir '$(DESTDIR)'

deb: ## write Debian packages to out: roost, and the programs for images
	go run ./builder/install -deb out -programs

dist: ## write the signed files to publish to out/dist: KEYS=dir VERSION=1.0.0
	go run ./builder/install -dist '$(or $(DIST),out/dist)' -keys '$(KEYS)' -version '$(VERSION)' \
	 -recipes '$(RECIPES)' -clients '$(CLIENTS)'

run: host ## show the main job: network boot, installation, update and rollback
	$(ROOT) out/runner run

check: lint host ## lint, and test the packages that have changed [BASE=commit]
	$(ROOT) out/runner check $(BASE)

test: host ## test all packages, a network boot and two container sites
	$(ROOT) out/runner test

soak: runner ## list the scenarios, or run and record one [NAME=scenario]
	@$(if $(NAME),out/runner find '$(NAME)' && $(MAKE) --no-print-directory host)
	@$(if $(NAME),$(ROOT) env ROOST_SEED=$(SEED) ROOST_HOLD=$(HOLD)) out/runner soak $(NAME)

gate: ## run the scenarios of the gate that have not passed on these sources [BUDGET=2h, or 0 to list]
qualify: ## run the gate, and the expensive groups whose inputs have changed [BUDGET=2h, or 0 to list]
gate qualify: runner $(if $(filter 0,$(BUDGET)),,host)
	@$(if $(filter 0,$(BUDGET)),,$(ROOT)) out/runner $@ '$(BUDGET)'

# With empty caches, these targets process every dependency. Less garbage collection trades memory for CPU time,
# and is not part of the keys of Go's cache.
build compile analyze: export GOGC := 400
build compile analyze: export GOMEMLIMIT := 4GiB

lint: analyze ## run gofmt, vet, staticcheck and the project's own rules
	go test -vet=off ./test ./test/runner

analyze:
	@unformatted=$$(gofmt -l $$(git ls-files --cached --others --exclude-standard '*.go' | xargs ls -d 2>/dev/null)); \
	 test -z "$$unformatted" || { echo "Run gofmt -w on:" $$unformatted; exit 1; }
	@echo "Linting: some minutes the first time, and silent; then seconds."
	go vet ./...
	go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...

# It compiles all packages and their tests into Go's cache, and the Helm that tests run. It links nothing.
compile:
	go list -export -test ./... >/dev/null
	go -C test/tools/helm list -export tool >/dev/null

fuzz: runner ## run each fuzz target for FUZZTIME=5s [NAME=regexp]
	@out/runner fuzz '$(value NAME)' '$(FUZZTIME)'

# It is not part of CI: it needs the Internet, and its result changes without a commit.
vulncheck: ## look for known vulnerabilities in the Go dependencies [VULNDB=URL]
	go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 $(if $(VULNDB),-db '$(VULNDB)') \
	 . ./appliance/roostd ./appliance/initrd ./appliance/volumed ./appliance/backupd

# The peers come from a Debian 13 tree of the benchmark's own: nothing of theirs is installed here.
bench pictures: HOST += chromium-headless-shell fonts-dejavu-core
bench: host ## measure Roost beside its peers [BENCH=flags]
	$(ROOT) out/runner programs postgresql
	$(ROOT) go run ./test/bench $(BENCH)

docs: runner ## regenerate docs/reference and the test-status page
	out/runner status
	go test . -run 'TestReference$$' -count 1 -update

pictures: host ## regenerate the screenshots in docs/pictures
	go test ./appliance/console -run 'TestPictures$$' -count 1 -pictures $(CURDIR)/docs/pictures
	go test ./appliance/hub -run 'TestBrowser$$' -count 1 -pictures $(CURDIR)/docs/pictures

host: build host-tools ## install the Debian packages for labs, and unpack a recent QEMU
	out/roost lab emulator out

host-tools: runner
	@$(ROOT) out/runner install $(HOST)

# Only one apt can run at a time.
test-tools: host-tools
	@$(ROOT) out/runner programs

programs: runner ## unpack the programs that tests run, for plain go test [NAME=set]
	@$(ROOT) out/runner programs $(NAME)

# It names each file, because out also holds depots, and may hold the root keys of sites.
clean: ## remove what make has put in out; keep depots, sites and caches
	$(if $(wildcard out/bench),$(ROOT) rm -rf --one-file-system out/bench)
	rm -rf out/roost out/runner out/roost*.deb out/.dist-partial-* out/programs out/logs out/qemu out/qemu-system-x86_64

runner:
	@go build -o out/runner ./test/runner
