package ceph

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/cors"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"github.com/minio/minio-go/v7/pkg/tags"

	"roost/appliance/lab"
	"roost/test/definition"
)

const shop = "shop"

// buckets is the user alice of the gateway.
type buckets struct {
	*site
	s3       *minio.Client
	saved    string            // description of the bucket shop
	original definition.Fields // its definition
}

func (b *buckets) put(ctx context.Context, key string, content []byte, options minio.PutObjectOptions) error {
	options.DisableContentSha256 = true
	_, err := b.s3.PutObject(ctx, shop, key, bytes.NewReader(content), int64(len(content)), options)
	return err
}

func (b *buckets) fill(ctx context.Context) error {
	root, err := os.ReadFile(b.Path("access", "ca.crt"))
	if err != nil {
		return err
	}
	if err := b.Script(ctx, b.Controller,
		"radosgw-admin user create --uid alice --display-name Alice --access-key alice --secret-key lab-only"); err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	b.s3, err = minio.New(lab.Controller+":7480", &minio.Options{
		Creds: credentials.NewStaticV4("alice", "lab-only", ""), Region: "default", Secure: true, MaxRetries: 1,
		Transport: &http.Transport{
			DialContext: b.Dial, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableCompression: true,
		},
	})
	if err != nil {
		return err
	}
	labels, _ := tags.NewTags(map[string]string{"team": "sales"}, false)
	plain := minio.PutObjectOptions{}
	err = b.s3.MakeBucket(ctx, shop, minio.MakeBucketOptions{})
	if err == nil {
		err = b.put(ctx, "a", nil, plain)
	}
	if err == nil {
		err = b.put(ctx, "a/", nil, plain)
	}
	if err == nil {
		err = b.put(ctx, "a//ü +%41?", []byte("odd"), plain)
	}
	if err == nil {
		err = b.s3.EnableVersioning(ctx, shop)
	}
	if err == nil {
		err = b.put(ctx, "deleted", nil, plain)
	}
	if err == nil {
		err = b.s3.RemoveObject(ctx, shop, "deleted", minio.RemoveObjectOptions{})
	}
	if err == nil {
		err = b.put(ctx, "parts", bytes.Repeat([]byte("parts"), 4e6), minio.PutObjectOptions{PartSize: 5 << 20})
	}
	if err == nil {
		err = b.put(ctx, "page", []byte("old"), plain)
	}
	if err == nil {
		err = b.put(ctx, "page", []byte("new"), minio.PutObjectOptions{
			ContentType: "text/html", ContentEncoding: "gzip", CacheControl: "no-cache",
			UserMetadata: map[string]string{"author": "Alice", "x-amz-acl": "public-read"},
			UserTags:     map[string]string{"stage": "a b"},
		})
	}
	if err == nil {
		err = b.s3.SetBucketPolicy(ctx, shop, `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
			"Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shop/a"}]}`)
	}
	if err == nil {
		err = b.s3.SetBucketCors(ctx, shop, cors.NewConfig([]cors.Rule{
			{AllowedMethod: []string{"GET"}, AllowedOrigin: []string{"https://shop.example"}},
		}))
	}
	if err == nil {
		err = b.s3.SetBucketLifecycle(ctx, shop, &lifecycle.Configuration{Rules: []lifecycle.Rule{
			{ID: "logs", Status: "Enabled", Prefix: "logs/", Expiration: lifecycle.Expiration{Days: 30}},
		}})
	}
	if err == nil {
		err = b.s3.SetBucketTagging(ctx, shop, labels)
	}
	if err == nil {
		err = b.Script(ctx, b.Controller, `radosgw-admin quota set --quota-scope bucket --bucket shop --max-size 1G --max-objects 99
			radosgw-admin quota enable --quota-scope bucket --bucket shop
			radosgw-admin user modify --uid alice --max-buckets 7 --email alice@shop.example
			radosgw-admin subuser create --uid alice --subuser till --access read`)
	}
	return err
}

// describe returns all that a client sees of a bucket, but for its name and the times.
func (b *buckets) describe(ctx context.Context, name string) (string, error) {
	policy, policyErr := b.s3.GetBucketPolicy(ctx, name)
	rules, corsErr := b.s3.GetBucketCors(ctx, name)
	expiry, lifecycleErr := b.s3.GetBucketLifecycle(ctx, name)
	versioning, err := b.s3.GetBucketVersioning(ctx, name)
	if err = errors.Join(err, policyErr, corsErr, lifecycleErr); err != nil {
		return "", err
	}
	out := fmt.Sprintln(strings.ReplaceAll(policy, name, ""), rules, expiry, versioning.Status)
	for o := range b.s3.ListObjectsIter(ctx, name, minio.ListObjectsOptions{Recursive: true}) {
		info, aclErr := b.s3.GetObjectACL(ctx, name, o.Key)
		labels, tagsErr := b.s3.GetObjectTagging(ctx, name, o.Key, minio.GetObjectTaggingOptions{})
		content, err := b.s3.GetObject(ctx, name, o.Key, minio.GetObjectOptions{})
		sum := sha256.New()
		if err = cmp.Or(o.Err, aclErr, tagsErr, err); err == nil {
			_, err = io.Copy(sum, content)
		}
		if err != nil {
			return "", err
		}
		out += fmt.Sprintf("%q %s %x %v %v %v %v\n",
			o.Key, o.ETag, sum.Sum(nil), info.Metadata, info.Owner, info.Grant, labels)
	}
	return out, nil
}

func (b *buckets) compare(ctx context.Context, name string, cases ...string) error {
	restored, err := b.define(ctx, name)
	if err != nil {
		return err
	}
	if err := compareDefinitions(b.original, restored, cases...); err != nil {
		return err
	}
	got, err := b.describe(ctx, name)
	if err == nil && got != b.saved {
		err = fmt.Errorf("the bucket %s has\n%s\nand not\n%s", name, got, b.saved)
	}
	return err
}

// restore first adds an object, and changes only the tags of one with versions and of one without.
func (b *buckets) restore(ctx context.Context) error {
	random := make([]byte, 20e6)
	rand.Read(random)
	err := b.put(ctx, "random", random, minio.PutObjectOptions{PartSize: 5 << 20})
	late, _ := tags.NewTags(map[string]string{"added": "later"}, true)
	for _, key := range []string{"a", "parts"} {
		if err == nil {
			err = b.s3.PutObjectTagging(ctx, shop, key, late, minio.PutObjectTaggingOptions{})
		}
	}
	if err == nil {
		b.saved, err = b.describe(ctx, shop)
	}
	if err == nil {
		b.original, err = b.define(ctx, shop)
	}
	if err != nil {
		return err
	}
	if err := b.BackUpData(ctx); err != nil {
		return err
	}
	if err := b.Refused(ctx, []string{"exists already"}, "backup", "restore", "bucket/"+shop, "judge"); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "bucket/"+shop, "twin"); err != nil {
		return err
	}
	if err := b.compare(ctx, "twin", "beside"); err != nil {
		return err
	}
	if err := b.put(ctx, "extra", nil, minio.PutObjectOptions{}); err != nil {
		return err
	}
	if err := b.put(ctx, "page", nil, minio.PutObjectOptions{}); err != nil {
		return err
	}
	if err := b.s3.RemoveObjectTagging(ctx, shop, "a", minio.RemoveObjectTaggingOptions{}); err != nil {
		return err
	}
	if err := b.s3.SetBucketPolicy(ctx, shop, ""); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "bucket/"+shop, "--replace", "--yes"); err != nil {
		return err
	}
	return b.compare(ctx, shop)
}

// continueRestore interrupts the restore of a deleted bucket: the newest full pack has only the object "random".
func (b *buckets) continueRestore(ctx context.Context) error {
	const inTarget = "cd /var/lib/roost/control/outside; "
	const hide = "ls -t $(find data/p -size +10M) | head -1 >name; mv $(cat name) hidden"
	if err := b.Script(ctx, b.Controller, "radosgw-admin bucket rm --bucket shop --purge-objects"); err != nil {
		return err
	}
	if err := b.Refused(ctx, []string{"deleted on purpose"}, "backup", "restore", "--all"); err != nil {
		return err
	}
	if err := b.Script(ctx, b.Controller, inTarget+hide); err != nil {
		return err
	}
	if err := b.Refused(ctx, []string{"repeat the restore"}, "backup", "restore", "bucket/"+shop, shop); err != nil {
		return err
	}
	if _, err := b.s3.StatObject(ctx, shop, "a", minio.StatObjectOptions{}); err == nil {
		return errors.New("the owner can use a bucket that is half restored")
	}
	if err := b.Script(ctx, b.Controller, inTarget+"mv hidden $(cat name)"); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "--all"); err != nil {
		return err
	}
	return b.compare(ctx, shop)
}

func (b *buckets) restoreLost(ctx context.Context) error {
	const lose = "radosgw-admin user rm --uid alice --purge-data; radosgw-admin bucket rm --bucket judge --purge-objects"
	if err := b.loseFiles(ctx); err != nil {
		return err
	}
	if err := b.Script(ctx, b.Controller, lose); err != nil {
		return err
	}
	if err := b.Refused(ctx, []string{"bucket/.users", "snapshot/cephfs/directory@monday"}, "backup", "restore",
		"--all"); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "bucket/.users", "--replace", "--yes"); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "bucket/"+shop, shop); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "bucket/judge", "judge"); err != nil {
		return err
	}
	if err := b.Roost(ctx, "backup", "restore", "--all"); err != nil {
		return err
	}
	if err := b.compare(ctx, shop); err != nil {
		return err
	}
	if err := b.checkObjects(ctx); err != nil {
		return err
	}
	if err := b.checkFiles(ctx); err != nil {
		return err
	}
	return b.withOddFiles(ctx, "odd print mounted/odd | diff saved -")
}
