package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/vishvananda/netlink"

	"roost/images/download"
	"roost/images/sleep"
	"roost/pxe/client6"
	"roost/pxe/locate"
)

// lease is the DHCP lease of one interface, with the Roost boot server.
type lease struct {
	nic     string
	mac     net.HardwareAddr
	address net.IPNet
	gateway net.IP
	base    string         // URL of the boot server, without a trailing slash
	ipv6    *client6.Lease // nil for DHCPv4
}

// fetchRoot acquires a lease, downloads the root image into memory, and fills in m.root.
func (m *machine) fetchRoot() error { return retry(m.con, m.fetchRootOnce) }

// retry makes up to six attempts with exponential backoff. Each retry prints a line first to feed the watchdog,
// because a delay and an attempt together may exceed its timeout.
func retry(con *console, attempt func() error) error {
	const attempts = 6
	backoff := sleep.Backoff{First: 10 * time.Second, Max: 160 * time.Second}
	var err error
	for i := range attempts {
		if i > 0 {
			wait := backoff.Delay(i - 1)
			con.warn("%v; trying again in %d s", err, int(wait.Seconds()))
			time.Sleep(wait)
			con.step("retrying the network boot")
		}
		if err = attempt(); err == nil {
			return nil
		}
	}
	return err
}

func (m *machine) fetchRootOnce() error {
	l, f, err := m.discoverSite()
	if err != nil {
		return err
	}
	m.record.Origin = "network"
	data, err := f.image(l.base+"/root/"+m.args.rootHash+".erofs.zst", "/run/roost/root.erofs")
	if err != nil {
		return err
	}
	verity, err := f.image(l.base+"/root/"+m.args.rootHash+".verity.zst", "/run/roost/root.verity")
	if err != nil {
		return err
	}
	m.root.data, err = attachLoop(data)
	if err != nil {
		return err
	}
	m.root.verity, err = attachLoop(verity)
	return err
}

// discoverSite acquires a lease with a boot server, and requests the site information from that server.
func (m *machine) discoverSite() (*lease, *fetcher, error) {
	m.network = true
	clear(m.matched) // network drivers were skipped so far
	m.loadForDevices()
	l, err := m.acquireLease()
	if err != nil {
		return nil, nil, err
	}
	if err := l.configure(); err != nil {
		return nil, nil, err
	}
	m.con.step("%s has %s, boot server %s", l.nic, l.address.String(), l.base)
	m.record.fromLease(l)
	f := &fetcher{
		client: newHTTPClient(), con: m.con, renew: func() error { return m.renew(l) },
		backoff: sleep.Backoff{First: time.Second, Max: 5 * time.Second},
	}
	m.record.Site, err = locate.Fetch(context.Background(), f.client, l.base)
	if err != nil {
		m.con.warn("%v", err)
	}
	return l, f, nil
}

// renew repeats DHCP on the interface of l, for a boot server that has lost the lease.
func (m *machine) renew(l *lease) error {
	link, err := netlink.LinkByName(l.nic)
	if err != nil {
		return fmt.Errorf("cannot use %s: %v", l.nic, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), dhcpTimeout)
	defer cancel()
	acquire := leaseOn
	if l.ipv6 != nil {
		acquire = lease6On
	}
	next, err := acquire(ctx, link.Attrs())
	switch {
	case err != nil:
		return err
	case next.base != l.base:
		return fmt.Errorf("another boot server replied: %s", next.base)
	case !next.address.IP.Equal(l.address.IP):
		if err := netlink.AddrDel(link, &netlink.Addr{IPNet: &l.address}); err != nil {
			m.con.warn("cannot remove address %s: %v", l.address.String(), err)
		}
	}
	*l = *next
	m.record.fromLease(l)
	return l.configure()
}

func newHTTPClient() *http.Client {
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	return &http.Client{
		Transport: &http.Transport{DialContext: dialer.DialContext, ResponseHeaderTimeout: 20 * time.Second},
	}
}

// fetcher downloads from the boot server. The data is untrusted: dm-verity later verifies every block of an image.
type fetcher struct {
	client  *http.Client
	con     *console
	backoff sleep.Backoff // between attempts; each retry prints a line, which feeds the watchdog
	renew   func() error  // renews the lease with the boot server
}

// image streams a zstd-compressed file from address into path and returns path.
func (f *fetcher) image(address, path string) (string, error) {
	body := f.open(address)
	defer body.Close()
	start := time.Now()
	n, err := decompress(path, downloadProgress{body, f.con, filepath.Base(address)})
	if err != nil {
		return "", fmt.Errorf("cannot fetch %s: %v", address, err)
	}
	f.con.step("fetched %s: %d MB, unpacked to %d MB, in %.1f s",
		filepath.Base(path), body.Offset()>>20, n>>20, time.Since(start).Seconds())
	return path, nil
}

// decompress writes the content of a zstd stream to path, and returns its size.
func decompress(path string, r io.Reader) (int64, error) {
	dec, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxWindow(128<<20))
	if err != nil {
		return 0, err
	}
	defer dec.Close()
	out, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(out, dec)
	return n, errors.Join(err, out.Close())
}

// open starts a download that is resumed when its connection breaks or stalls.
func (f *fetcher) open(address string) *download.Reader {
	s := &bootFile{fetcher: f, address: address, renewedAt: -1}
	return download.Download{
		Sources: []download.Source{{Open: s.request}}, Stall: 20 * time.Second, Retries: 5, Backoff: f.backoff,
		Retrying: func(cause error) { f.con.warn("%v; resuming", cause) },
	}.Open(context.Background())
}

// bootFile is a file on the boot server.
type bootFile struct {
	*fetcher
	address   string
	renewedAt int64 // offset at which the lease was last renewed, or -1
}

func (b *bootFile) request(ctx context.Context, at *download.Position) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, b.address, nil)
	if err != nil {
		return nil, download.Permanent(err)
	}
	at.SetRange(request.Header)
	response, err := b.client.Do(request)
	if err != nil {
		return nil, err
	}
	if err := b.checkStatus(response, at.Offset); err != nil {
		response.Body.Close()
		return nil, err
	}
	return at.Accept(response)
}

// checkStatus returns an error unless a response is successful. It renews a lease that the boot server has lost.
func (b *bootFile) checkStatus(response *http.Response, offset int64) error {
	switch code := response.StatusCode; {
	case code == http.StatusForbidden && b.renewedAt != offset:
		// The server requires a valid lease, and this one has expired or was lost. Downloaded data is kept.
		b.renewedAt = offset
		if err := b.renew(); err != nil {
			return download.Permanent(fmt.Errorf("the boot server refuses %s: %s; %v", b.address, response.Status, err))
		}
		b.client.CloseIdleConnections() // they may use the old address
		return errors.New("the boot server had no lease for this machine")
	case code >= 400 && code < 500 && code != http.StatusTooManyRequests:
		return download.Permanent(fmt.Errorf("the boot server refuses %s: %s", b.address, response.Status))
	case code >= 300:
		return fmt.Errorf("the boot server returned %s", response.Status)
	case response.ContentLength <= 0:
		return download.Permanent(fmt.Errorf("the boot server did not send the size of %s", b.address))
	}
	return nil
}

// downloadProgress prints the progress of a download.
type downloadProgress struct {
	download *download.Reader
	con      *console
	name     string
}

func (r downloadProgress) Read(p []byte) (int, error) {
	n, err := r.download.Read(p)
	if err != nil && err != io.EOF {
		// The error is not wrapped, so that the decoder does not mistake a broken connection for the end of its input.
		return n, errors.New(err.Error())
	}
	r.con.progress("%s: %d of %d MB", r.name, r.download.Offset()>>20, r.download.Size()>>20)
	return n, err
}
