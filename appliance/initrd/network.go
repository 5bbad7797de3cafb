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
	if m.root.data, err = attachLoop(data); err != nil {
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
	f := &fetcher{client: newHTTPClient(), con: m.con, pause: time.Sleep, renew: func() error { return m.renew(l) }}
	if m.record.Site, err = locate.Fetch(context.Background(), f.client, l.base); err != nil {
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
	client *http.Client
	con    *console
	pause  func(time.Duration) // between attempts
	renew  func() error        // renews the lease with the boot server
}

// image streams a zstd-compressed file from address into path and returns path.
func (f *fetcher) image(address, path string) (string, error) {
	body := &resumingReader{fetcher: f, address: address}
	defer body.Close()
	start := time.Now()
	n, err := decompress(path, body)
	if err != nil {
		return "", fmt.Errorf("cannot fetch %s: %v", address, err)
	}
	f.con.step("fetched %s: %d MB, unpacked to %d MB, in %.1f s",
		filepath.Base(path), body.offset>>20, n>>20, time.Since(start).Seconds())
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

// resumingReader reads one URL, and resumes at the current offset when the connection breaks or stalls.
type resumingReader struct {
	*fetcher
	address string
	offset  int64
	size    int64
	body    io.ReadCloser
	cancel  context.CancelFunc
	stall   *time.Timer
	broken  int  // failures since the last byte
	renewed bool // the lease was renewed since the last byte
}

const (
	stallTimeout = 20 * time.Second
	maxBroken    = 5
)

func (r *resumingReader) Read(p []byte) (int, error) {
	for {
		if r.size > 0 && r.offset == r.size {
			return 0, io.EOF
		}
		n, err := r.readOnce(p)
		if n > 0 {
			r.broken, r.renewed = 0, false
			r.offset += int64(n)
			r.con.progress("%s: %d of %d MB", filepath.Base(r.address), r.offset>>20, r.size>>20)
			return n, nil
		}
		var refused *refusedError
		if errors.As(err, &refused) {
			return 0, err
		}
		r.Close()
		if r.broken++; r.broken > maxBroken {
			// Not wrapped, so that the decoder does not mistake a broken connection for the end of its input.
			return 0, fmt.Errorf("the connection broke %d times at byte %d of %d: %v", r.broken, r.offset, r.size, err)
		}
		r.con.warn("%v; resuming at byte %d", err, r.offset)
		r.pause(time.Duration(r.broken) * time.Second)
	}
}

func (r *resumingReader) readOnce(p []byte) (int, error) {
	if r.body == nil {
		if err := r.open(); err != nil {
			return 0, err
		}
	}
	r.stall.Reset(stallTimeout)
	n, err := r.body.Read(p)
	if n > 0 {
		return n, nil
	}
	if err == io.EOF || err == nil {
		err = io.ErrUnexpectedEOF // the body is shorter than its declared size
	}
	return 0, err
}

// refusedError is a permanent error that a retry cannot fix.
type refusedError struct{ text string }

func (e *refusedError) Error() string { return e.text }

func (r *resumingReader) open() error {
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.stall = time.AfterFunc(stallTimeout, cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.address, nil)
	if err != nil {
		return &refusedError{fmt.Sprintf("cannot request %s: %v", r.address, err)}
	}
	want := http.StatusOK
	if r.offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", r.offset))
		want = http.StatusPartialContent
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return err
	}
	r.body = resp.Body
	switch {
	case resp.StatusCode == http.StatusForbidden && !r.renewed:
		// The server requires a valid lease, and this one has expired or was lost. Downloaded data is kept.
		r.renewed = true
		if err := r.renew(); err != nil {
			return &refusedError{fmt.Sprintf("the boot server refuses %s: %s; %v", r.address, resp.Status, err)}
		}
		r.client.CloseIdleConnections() // they may use the old address
		return errors.New("the boot server had no lease for this machine")
	case resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusTooManyRequests:
		return &refusedError{fmt.Sprintf("the boot server refuses %s: %s", r.address, resp.Status)}
	case resp.StatusCode != want:
		return fmt.Errorf("the boot server returned %s", resp.Status)
	case resp.ContentLength <= 0:
		return &refusedError{fmt.Sprintf("the boot server did not send the size of %s", r.address)}
	}
	r.size = r.offset + resp.ContentLength
	return nil
}

// Close ends the current connection; a later Read opens another.
func (r *resumingReader) Close() error {
	if r.stall != nil {
		r.stall.Stop()
	}
	if r.cancel != nil {
		r.cancel()
	}
	if r.body != nil {
		r.body.Close()
		r.body = nil
	}
	return nil
}
