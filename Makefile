# Targets are few words; logic is in Go. GO, TAGS and the like come from the environment.
# Variables of the environment with these names are not meant for make.
NAME :=
SEED :=
HOLD :=
BASE :=
# The program, the programs of images, tests and lint are compiled with these flags, so they share one cache.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell go env GOFLAGS) -trimpath)
ROOT := test/sudo
# The emulator that host may unpack there comes before this computer's own.
export PATH := $(CURDIR)/out:$(PATH)
HOST := qemu-system-x86 qemu-utils ovmf systemd systemd-boot-efi erofs-utils cryptsetup-bin sbsigntool gdisk dosfstools mtools efitools e2fsprogs iproute2 nftables dnsmasq-base xorriso xz-utils zstd gpgv dbus openssl uidmap ipxe mmdebstrap

.PHONY: run check test lint soak docs pictures bench build install deb host runner

build:
	@echo "Compiling roost: some minutes the first time, and silent; then seconds."
	go build -o out/roost .

# install puts a roost that needs no checkout below PREFIX; deb makes a Debian package of it in out, and a second one of the
# programs that images have from published modules.
PREFIX := /usr/local
install:
	go run ./builder/install -prefix '$(PREFIX)' -destdir '$(DESTDIR)'

deb:
	go run ./builder/install -deb out -programs

run: host runner
	$(ROOT) out/runner run

# The scenarios and what they need are in test/runner/scenarios.yaml; docs/design/testing.md describes the targets.
NEEDS := GOFLAGS='$(GOFLAGS)' CGO_ENABLED=0 go run ./test/runner needs

check test: HOST += $(shell $(NEEDS))
check: lint host runner out/docker-registry out/smartctl out/judges out/samba out/bmc out/postgresql
	$(ROOT) out/runner check $(BASE)

test: host runner out/docker-registry out/smartctl out/judges out/samba out/bmc out/postgresql
	$(ROOT) out/runner test

ifneq ($(NAME),)
HOST := $(HOST) $(shell $(NEEDS) '$(NAME)')
$(if $(filter 0,$(.SHELLSTATUS)),,$(error NAME must be that of a scenario))
endif
soak: runner $(if $(NAME),host out/docker-registry out/smartctl out/judges out/samba out/bmc out/postgresql) \
 $(if $(filter rack,$(NAME)),out/openvswitch) $(if $(filter settings hub,$(NAME)),out/servers) \
 $(if $(filter hub-oidc,$(NAME)),out/glewlwyd)
	@$(if $(NAME),$(ROOT) env ROOST_SEED=$(SEED) ROOST_HOLD=$(HOLD)) out/runner soak $(NAME)

runner:
	@go build -o out/runner ./test/runner

# With empty caches, lint compiles and analyzes every dependency. Less garbage collection trades memory for CPU time,
# and is not part of the keys of Go's cache.
lint: export GOGC := 400
lint: export GOMEMLIMIT := 4GiB
lint:
	@unformatted=$$(gofmt -l $$(git ls-files --cached --others --exclude-standard '*.go' | xargs ls -d 2>/dev/null)); \
	 test -z "$$unformatted" || { echo "Run gofmt -w on:" $$unformatted; exit 1; }
	@echo "Linting: some minutes the first time, and silent; then seconds."
	go vet ./...
	go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
	go test -vet=off ./test ./test/runner

# docs regenerates docs/reference.
docs:
	go test . -run 'TestReference$$' -count 1 -update

# pictures regenerates the screenshots of the console and the hub in docs/pictures.
pictures: HOST += chromium-headless-shell fonts-dejavu-core
pictures: host
	go test ./appliance/console -run 'TestPictures$$' -count 1 -pictures $(CURDIR)/docs/pictures
	go test ./appliance/hub -run 'TestBrowser$$' -count 1 -pictures $(CURDIR)/docs/pictures

# bench compares Roost with its peers, which it takes from a Debian 13 tree of its own: nothing of theirs is installed here.
bench: HOST += chromium-headless-shell fonts-dejavu-core
bench: host out/postgresql
	$(ROOT) go run ./test/bench $(BENCH)

# The registry that tests push to is Debian's, and not installed: it would run as a service, open to the network.
out/docker-registry:
	mkdir -p out && cd out && apt-get download -qq docker-registry
	dpkg-deb --fsys-tarfile out/docker-registry_*.deb | tar -xO ./usr/bin/docker-registry > $@.new
	rm out/docker-registry_*.deb && chmod +x $@.new && mv $@.new $@

# Nor is smartmontools, which would run smartd.
out/smartctl:
	mkdir -p out && cd out && apt-get download -qq smartmontools
	dpkg-deb --fsys-tarfile out/smartmontools_*.deb | tar -xO ./usr/sbin/smartctl > $@.new
	rm out/smartmontools_*.deb && chmod +x $@.new && mv $@.new $@

# So it is with the programs that judge what receivers of alarms get, and with the libraries that they lack here.
out/judges:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new \
	 prometheus prometheus-alertmanager snmp snmptrapd
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -r $@.new/*.deb $@.new/usr/bin/prometheus $$(ls -d $@.new/usr/share/* | grep -v prometheus)
	mv $@.new $@

# And with the SMB server that tests send backups to, and the switch that speaks LACP.
out/samba: PACKAGE := samba
out/openvswitch: PACKAGE := openvswitch-switch openvswitch-common
out/samba out/openvswitch:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new $(PACKAGE)
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -rf $@.new/*.deb $$(ls -d $@.new/usr/share/* | grep -v share/openvswitch) $@.new/usr/lib/python3
	mv $@.new $@

# And with the IPMI simulator, and the Redfish clients that judge the lab's BMC.
out/bmc:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new \
	 openipmi redfishtool python3-sushy
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -rf $@.new/*.deb $@.new/usr/share/doc
	mv $@.new $@

# And with the PostgreSQL server that the hub's tests use.
out/postgresql:
	rm -rf $@.new && mkdir -p $@.new
	server=$$(apt-cache depends postgresql | grep -om1 'postgresql-[0-9][0-9]*$$') && cd $@.new && \
	 apt-get download -qq $$server $$(apt-cache depends $$server | grep -o 'lib\(pq\|icu\|xslt\|xml\|ldap\|uring\|numa\)[^ >]*$$')
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -rf $@.new/*.deb $@.new/usr/share/doc $@.new/usr/share/locale $@.new/usr/lib/postgresql/*/lib/bitcode
	mv $@.new $@

# And with the log server and the proxy of the scenario settings.
out/servers:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new \
	 rsyslog rsyslog-openssl tinyproxy-bin
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -rf $@.new/*.deb $@.new/usr/share
	mv $@.new $@

# And with the OpenID provider of the scenario hub-oidc. Its pages link to the files of the libjs and font packages.
out/glewlwyd:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new \
	 glewlwyd glewlwyd-common libjs-jquery libjs-bootstrap4 libjs-popper.js fonts-fork-awesome dbconfig-no-thanks
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -rf $@.new/*.deb $@.new/usr/share/doc
	mv $@.new $@

# host installs what this computer lacks, from Debian, and gives it a faster emulator where its own is old.
host: build
	@set -- $(sort $(HOST)); dpkg-query -W -f='$${db:Status-Abbrev}\n' "$$@" 2>/dev/null | grep -c '^ii' | grep -qx $$# || \
	 { $(ROOT) apt-get update -q && $(ROOT) env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "$$@"; }
	out/roost lab emulator out
