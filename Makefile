# Targets are few words; logic is in Go. GO, TAGS and the like come from the environment.
# What needs root keeps its caches in root's home, so that nobody's own end up with files of root.
ROOT := $(if $(filter-out 0,$(shell id -u)),sudo -E env PATH="$$PATH" HOME=/root GOENV="$$(go env GOENV)",)
# The emulator that host may unpack there comes before this computer's own.
export PATH := $(CURDIR)/out:$(PATH)
HOST := qemu-system-x86 qemu-utils ovmf systemd-boot-efi erofs-utils cryptsetup-bin sbsigntool gdisk dosfstools mtools efitools e2fsprogs iproute2 dnsmasq-base xorriso xz-utils zstd gpgv dbus openssl uidmap ipxe mmdebstrap

.PHONY: run test lint soak pictures bench build install deb host

# The flags are those of the programs of an image, which then need not compile again what they share with roost.
build:
	@echo "Compiling roost: some minutes the first time, and silent; then seconds."
	CGO_ENABLED=0 go build -trimpath -o out/roost .

# install puts a roost that needs no checkout below PREFIX; deb makes a Debian package of it in out, and a second one of the
# programs that images have from published modules.
PREFIX := /usr/local
install:
	CGO_ENABLED=0 go run -trimpath ./builder/install -prefix '$(PREFIX)' -destdir '$(DESTDIR)'

deb:
	CGO_ENABLED=0 go run -trimpath ./builder/install -deb out -programs

run: host build
	$(ROOT) go run ./test/journey -roost out/roost

# test must fit into an hour on two slow cores without KVM. What does not is in soak.
test: HOST += chromium-headless-shell fonts-dejavu-core libnss3-tools
test: host out/docker-registry out/judges
	$(ROOT) env ROOST_TEST_NET=1 go test -timeout 25m $(shell go list ./... | grep -v /test/vm)
	$(ROOT) env ROOST_TEST_VM=1 go test -p 2 -timeout 20m -v -run 'Test(Firmware|FirmwareBoots|IPXE|UNDI|ModelIsTheLoader|CutLoader)$$' \
	 ./test/powercut ./pxe ./test/lab
	$(ROOT) env ROOST_TEST_VM=1 go test -timeout 60m -parallel 5 -v -run 'Test(Worker|Contained|Controllers|Witness|Console)$$' ./test/vm

lint:
	test -z "$$(gofmt -l $$(git ls-files '*.go'))"
	go vet ./...
	go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
	go test ./test

# soak needs the clients with which users reach what components serve.
soak: HOST += ceph-fuse chromium curl libnss3-tools s3cmd
soak: host out/docker-registry out/judges
	$(ROOT) env ROOST_TEST_NET=1 ROOST_TEST_VM=1 ROOST_TEST_SOAK=1 go test -timeout 18h -v ./test/... \
	 ./appliance/fault ./builder/lock ./images/depot ./pxe ./updater
	$(ROOT) env ROOST_TEST_NET=1 ROOST_TEST_SOAK=1 go test -timeout 10h -v -run 'TestRecipesReproducible$$|TestPopularPackages$$' ./builder

# pictures makes those of the console that README.md shows.
pictures: HOST += chromium-headless-shell fonts-dejavu-core
pictures: host
	go test ./appliance/console -run 'TestPictures$$' -count 1 -pictures pictures

# bench compares Roost with its peers, which it takes from a Debian 13 tree of its own: nothing of theirs is installed here.
bench: HOST += chromium-headless-shell fonts-dejavu-core
bench: host
	$(ROOT) go run ./test/bench $(BENCH)

# The registry that tests push to is Debian's, and not installed: it would run as a service, open to the network.
out/docker-registry:
	mkdir -p out && cd out && apt-get download -qq docker-registry
	dpkg-deb --fsys-tarfile out/docker-registry_*.deb | tar -xO ./usr/bin/docker-registry > $@.new
	rm out/docker-registry_*.deb && chmod +x $@.new && mv $@.new $@

# So it is with the programs that judge what receivers of alarms get, and with the libraries that they lack here.
out/judges:
	rm -rf $@.new && mkdir -p $@.new
	$(ROOT) apt-get install -qq --reinstall --download-only --no-install-recommends -o Dir::Cache::archives=$(CURDIR)/$@.new \
	 prometheus prometheus-alertmanager snmp snmptrapd
	for package in $@.new/*.deb; do dpkg-deb -x $$package $@.new || exit 1; done
	rm -r $@.new/*.deb $@.new/usr/bin/prometheus $$(ls -d $@.new/usr/share/* | grep -v prometheus)
	mv $@.new $@

# host installs what this computer lacks, from Debian, and gives it a faster emulator where its own is old.
host: build
	@dpkg-query -W -f='$${db:Status-Abbrev}\n' $(HOST) 2>/dev/null | grep -c '^ii' | grep -qx $(words $(HOST)) || \
	 { $(ROOT) apt-get update -q && $(ROOT) env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $(HOST); }
	out/roost lab emulator out
