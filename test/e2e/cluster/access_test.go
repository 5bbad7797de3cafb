package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/sync/errgroup"
)

// access is what the site issued to the operator, for the clients that run in this process.
type access struct {
	s3, kubernetes endpoint
	keys           aws.Credentials
}

type endpoint struct {
	url    string
	client *http.Client
}

// fetchAccess gets ceph.conf, keyrings, S3 keys and a kubeconfig, as an operator does.
func (s *site) fetchAccess(ctx context.Context) error {
	if err := s.FetchCeph(ctx); err != nil {
		return err
	}
	out, err := s.Client(ctx, `. ./s3.env; echo $AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY; cat ca.crt`)
	if err != nil {
		return err
	}
	a := &access{}
	variables, authority, _ := strings.Cut(out, "\n")
	if _, err := fmt.Sscan(variables, &a.s3.url, &a.keys.AccessKeyID, &a.keys.SecretAccessKey); err != nil {
		return fmt.Errorf("cannot read s3.env: %w", err)
	}
	a.s3.client = s.httpClient([]byte(authority))
	if s.kubernetes {
		a.kubernetes, err = s.fetchKubeconfig(ctx)
		if err != nil {
			return err
		}
	}
	s.access.Store(a)
	return nil
}

func (s *site) fetchKubeconfig(ctx context.Context) (endpoint, error) {
	file := s.Path("access", "kubeconfig")
	if err := os.RemoveAll(file); err != nil {
		return endpoint{}, err
	}
	if err := s.Roost(ctx, "kubernetes", "kubeconfig", "--file", file); err != nil {
		return endpoint{}, err
	}
	out, err := s.kubectl(ctx, "config", "view", "--raw", "--minify", "-o", "json")
	if err != nil {
		return endpoint{}, err
	}
	var config struct {
		Clusters [1]struct {
			Cluster struct {
				Server    string
				Authority []byte `json:"certificate-authority-data"`
			}
		}
		Users [1]struct {
			User struct {
				Certificate []byte `json:"client-certificate-data"`
				Key         []byte `json:"client-key-data"`
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &config); err != nil {
		return endpoint{}, err
	}
	cluster := config.Clusters[0].Cluster
	user := config.Users[0].User
	certificate, err := tls.X509KeyPair(user.Certificate, user.Key)
	return endpoint{cluster.Server, s.httpClient(cluster.Authority, certificate)}, err
}

// httpClient returns a client in the lab's network. It keeps one idle connection, and uses HTTP/1.1, so a request never
// waits behind one that hangs.
func (s *site) httpClient(authority []byte, certificates ...tls.Certificate) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return &http.Client{Transport: &http.Transport{
		DialContext: s.Dial, MaxIdleConnsPerHost: 1,
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: certificates},
	}}
}

// putObject writes a record as an object of its own.
func (s *site) putObject(ctx context.Context, record string) error {
	request, err := s.objectRequest(ctx, http.MethodPut, record, "record "+record+"\n")
	if err != nil {
		return err
	}
	return succeed(s.access.Load().s3.client.Do(request))
}

// readObjects returns the content of all objects that s3cmd lists. It would take minutes to fetch them itself.
func (s *site) readObjects(ctx context.Context) (string, error) {
	list, err := s.Client(ctx, s3cmd+"s3 ls s3://records/")
	if err != nil {
		return "", err
	}
	objects := strings.Split(list, "\n")
	var group errgroup.Group
	group.SetLimit(8)
	reader := s.access.Load().s3.client.Transport.(*http.Transport).Clone()
	reader.MaxIdleConnsPerHost = 8
	for i, line := range objects {
		group.Go(func() error {
			request, err := s.objectRequest(ctx, http.MethodGet, path.Base(line), "")
			if err != nil {
				return err
			}
			response, err := reader.RoundTrip(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body) // an error document has no record
			objects[i] = string(body)
			return err
		})
	}
	err = group.Wait()
	return strings.Join(objects, ""), err
}

// objectRequest returns a signed request for an object.
func (s *site) objectRequest(ctx context.Context, method, name, body string) (*http.Request, error) {
	a := s.access.Load()
	request, err := http.NewRequestWithContext(ctx, method, a.s3.url+"/records/"+name, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(body)))
	request.Header.Set("X-Amz-Content-Sha256", hash)
	return request, v4.NewSigner().SignHTTP(ctx, a.keys, request, hash, "s3", "default", time.Now())
}

// postConfigMap writes a record as a ConfigMap of its own.
func (s *site) postConfigMap(ctx context.Context, record string) error {
	api := s.access.Load().kubernetes
	body := fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"record": "record %s\n"}}`, record, record)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, api.url+"/api/v1/namespaces/records/configmaps",
		strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	return succeed(api.client.Do(request))
}

// getPage returns a request of the web server's page at the site's address, on a new connection each time.
func (s *site) getPage(port string) func(context.Context, string) error {
	client := &http.Client{Transport: &http.Transport{DialContext: s.Dial, DisableKeepAlives: true}}
	return func(ctx context.Context, _ string) error {
		address := *cmp.Or(s.movedTo.Load(), new(siteAddress))
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+":"+port+"/health", nil)
		if err != nil {
			return err
		}
		return succeed(client.Do(request))
	}
}

func succeed(response *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %.200s", response.Status, body)
	}
	return err
}
