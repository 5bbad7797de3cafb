package backup

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/durable"
)

const (
	sendRetry = 10 * time.Minute // after a target that failed
	sendLimit = time.Hour        // for one backup, which may have a slow line
)

// Send brings the newest backup to the target in the site's configuration, unless it is there. It may take as long as
// the line to there is slow.
func (m *Manager) Send(ctx context.Context) {
	target, file, err := m.unsent(ctx)
	waits := err != nil || target != nil // else an earlier failure does not matter any more
	if waits && m.config.Now().Before(m.resend) {
		return
	}
	if err == nil && waits {
		err = m.send(ctx, target, file)
	}
	if err != nil && ctx.Err() == nil {
		m.config.Log.Warn("cannot send a backup out of the site", "error", err)
		m.resend = m.config.Now().Add(sendRetry)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unreached = err
}

// unsent returns the newest backup and where it has to go; nil when there is nothing to do.
func (m *Manager) unsent(ctx context.Context) (target *spec.BackupTarget, newest Copy, err error) {
	var before *api.OutsideBackup
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		target, before = m.config.Target(tx), outside().Get(tx, sent)
		return nil
	})
	if err != nil || target == nil {
		return nil, newest, err
	}
	copies, err := m.Copies()
	if err != nil || len(copies) == 0 {
		return nil, newest, err
	}
	if before != nil && before.Where == target.String() && !copies[0].Time.After(before.Time) {
		return nil, newest, nil
	}
	return target, copies[0], nil
}

func (m *Manager) send(ctx context.Context, target *spec.BackupTarget, from Copy) error {
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	file, err := os.Open(from.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	name := m.config.Authority.Site() + "-" + filepath.Base(from.Path)
	if target.S3 != nil {
		err = upload(ctx, target.S3, name, file, m.config.Now())
	} else {
		err = m.place(target.Directory, name, file)
	}
	if err != nil {
		return fmt.Errorf("cannot send backup to %s: %w", target, err)
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		outside().PutAs(tx, sent, &api.OutsideBackup{Time: from.Time, Where: target.String()})
		return nil
	})
	return err
}

// place copies a backup to a mounted directory, and removes old ones of this site there.
func (m *Manager) place(dir, name string, file *os.File) error {
	var there, here unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &there), unix.Stat(m.config.Dir, &here)); err != nil {
		return err
	}
	if there.Dev == here.Dev {
		return errors.New("it is on the controller's own disk; mount another file system there")
	}
	files, err := durable.Open(dir, 0o600)
	if err != nil {
		return err
	}
	if _, err := files.WriteFrom(name, file); err != nil {
		return err
	}
	copies, err := list(dir, m.config.Authority.Site()+"-")
	if err != nil {
		return err
	}
	for _, c := range surplus(copies) {
		if err := files.Remove(filepath.Base(c.Path)); err != nil {
			return err
		}
	}
	return nil
}

// upload puts a file into a bucket, by one signed request.
func upload(ctx context.Context, to *spec.S3Bucket, name string, file *os.File, now time.Time) error {
	digest := sha256.New()
	size, err := io.Copy(digest, file)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	address := strings.TrimSuffix(to.Endpoint, "/") + "/" + to.Bucket + "/" + to.Prefix + name
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, address, io.NopCloser(file))
	if err != nil {
		return err
	}
	request.ContentLength = size
	sum := hex.EncodeToString(digest.Sum(nil))
	request.Header.Set("X-Amz-Content-Sha256", sum)
	region := to.Region
	if region == "" {
		region = "us-east-1"
	}
	credentials := aws.Credentials{AccessKeyID: to.AccessKey, SecretAccessKey: to.Password}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // as S3 alone has it
	if err := signer.SignHTTP(ctx, credentials, request, sum, "s3", region, now); err != nil {
		return err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	defer transport.CloseIdleConnections()
	if to.Authority != "" {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return err
		}
		roots.AppendCertsFromPEM([]byte(to.Authority))
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	// a redirected request would have a signature for another address
	client := &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return refused(response)
}

// refused returns what a service says that did not take an object.
func refused(response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return nil
	}
	var answer struct{ Code, Message string }
	text, _ := io.ReadAll(io.LimitReader(response.Body, 16<<10)) // what there is of it
	if xml.Unmarshal(text, &answer) != nil || answer.Code == "" {
		return errors.New("the service answers " + response.Status)
	}
	return fmt.Errorf("the service answers %s: %s", answer.Code, answer.Message)
}
