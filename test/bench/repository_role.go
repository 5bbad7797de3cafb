package main

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"roost/images/sleep"
)

const (
	gatewayAddress, linkAddress = "127.0.0.1:7480", "127.0.0.1:7481" // addresses in the role's network namespace
	bucketName, accessKey       = "backups", "bench"

	sampledItems = 64 // enough for the index to be merged several times
)

// scaling is the role that runs an S3 server and its clients in the working directory, and prints [scalingFigures].
type scaling struct {
	Files, Items int

	secret string // secret of the key and of the repositories
	root   []byte // public key of the site
	link   meteredLink
}

// meteredLink is a proxy that counts and delays requests.
type meteredLink struct {
	requests, delay atomic.Int64
	proxy           http.Handler
}

func (l *meteredLink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.requests.Add(1)
	sleep.For(r.Context(), time.Duration(l.delay.Load()))
	l.proxy.ServeHTTP(w, r)
}

func (s *scaling) run(ctx context.Context, stdout io.Writer) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	s.secret = rand.Text()
	s.root, err = key.PublicKey.Bytes()
	if err != nil {
		return err
	}
	if err := s.startServer(ctx); err != nil {
		return err
	}
	var f scalingFigures
	parts := []func(context.Context, *scalingFigures) error{s.measureTrees, s.measurePeer, s.measureItems}
	for _, measure := range parts {
		if err := measure(ctx, &f); err != nil {
			return err
		}
	}
	return json.NewEncoder(stdout).Encode(f)
}

// startServer starts the gateway and the link. They end with the PID namespace.
func (s *scaling) startServer(ctx context.Context) error {
	err := errors.Join(os.Setenv("AWS_ACCESS_KEY_ID", accessKey), os.Setenv("AWS_SECRET_ACCESS_KEY", s.secret),
		os.Setenv("RESTIC_PASSWORD", s.secret),
		os.Setenv("RESTIC_REPOSITORY", "s3:http://"+linkAddress+"/"+bucketName+"/restic"))
	if err != nil {
		return err
	}
	err = shell(ctx, `ip link set lo up
sh s3.sh `+gatewayAddress+` "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >s3.log 2>&1 </dev/null &`)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", linkAddress)
	if err != nil {
		return err
	}
	s.link.proxy = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: gatewayAddress})
	go http.Serve(listener, &s.link)
	client, err := minio.New(gatewayAddress, &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, s.secret, ""), Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for sleep.For(ctx, time.Second) {
		if err = client.MakeBucket(ctx, bucketName, minio.MakeBucketOptions{}); err == nil {
			return nil
		}
	}
	log, _ := os.ReadFile("s3.log") // it only explains the error
	return fmt.Errorf("cannot start the S3 server: %w\n%s", cmp.Or(err, ctx.Err()), log)
}

// step is a task in a repository, and the place for its cost, which may be nil.
type step struct {
	task  string
	count int
	cost  *cost
}

// use runs each step in a new process.
func (s *scaling) use(ctx context.Context, prefix string, steps ...step) error {
	for _, step := range steps {
		client := &using{Prefix: prefix, Root: s.root, Task: step.task, Count: step.count}
		text, _ := json.Marshal(role{Use: client}) // these types always encode
		requests := s.link.requests.Load()
		begun := time.Now()
		result, err := output(ctx, "./bench", "-role", string(text))
		if err != nil {
			return fmt.Errorf("cannot %s in %s: %w", step.task, prefix, err)
		}
		c := cmp.Or(step.cost, &cost{})
		if err := json.Unmarshal([]byte(result), c); err != nil {
			return err
		}
		c.Requests = s.link.requests.Load() - requests
		c.Took = time.Since(begun)
	}
	return nil
}

func (s *scaling) measureTrees(ctx context.Context, f *scalingFigures) error {
	err := s.use(ctx, "tree", step{saveTree, s.Files, &f.Backup[0]}, step{prune, 0, &f.Prune[0]},
		step{verify, 0, &f.Verify[0]}, step{restore, s.Files, &f.Restore[0]})
	if err != nil {
		return err
	}
	return s.use(ctx, "large-tree", step{saveTree, 10 * s.Files, &f.Backup[1]}, step{prune, 0, &f.Prune[1]})
}

// measurePeer gives restic the same files. Each of its commands starts with an empty cache.
func (s *scaling) measurePeer(ctx context.Context, f *scalingFigures) error {
	for i := range s.Files {
		path := filepath.Join("files", pathOfFile(i))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, dataOfFile(i), 0o600); err != nil {
			return err
		}
	}
	restic := func(arguments string) (c cost) {
		requests := s.link.requests.Load()
		if err := shell(ctx, "restic --cache-dir $(mktemp -d) "+arguments); err != nil {
			c.Failure = err.Error()
		}
		c.Requests = s.link.requests.Load() - requests
		return c
	}
	failure := cmp.Or(restic("init").Failure, restic("backup files").Failure)
	f.Verify[1] = restic("check --read-data")
	f.Restore[1] = restic("restore latest --target restored")
	f.Verify[1].Failure = cmp.Or(failure, f.Verify[1].Failure)
	f.Restore[1].Failure = cmp.Or(failure, f.Restore[1].Failure)
	return nil
}

func (s *scaling) measureItems(ctx context.Context, f *scalingFigures) error {
	if err := s.use(ctx, "new", step{saveItems, sampledItems, &f.Save[0]}); err != nil {
		return err
	}
	if err := s.use(ctx, "items", step{saveItems, s.Items, nil}, step{prune, 0, nil}); err != nil {
		return err
	}
	s.link.delay.Store(int64(slowLink))
	err := s.use(ctx, "items", step{list, s.Items, &f.List})
	s.link.delay.Store(0)
	if err != nil {
		return err
	}
	return s.use(ctx, "items", step{addHistory, historyDays - 1, nil}, step{prune, 0, nil},
		step{list, s.Items * historyDays, nil}, step{saveItems, sampledItems, &f.Save[1]})
}
