package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/backup/repository"
)

// attributes are the headers with which an object or a bucket is created again, and its owner.
type attributes []repository.Attribute

const ownerAttribute = "owner" // frozen: backups contain it

func (a *attributes) add(name, value string) {
	*a = append(*a, repository.Attribute{Name: repository.Bytes(name), Value: repository.Bytes(value)})
}

func (a attributes) owner() string {
	if i := slices.IndexFunc(a, func(a repository.Attribute) bool { return a.Name == ownerAttribute }); i >= 0 {
		return string(a[i].Value)
	}
	return ""
}

// savedHeader matches the names of the headers that backups have.
var savedHeader = regexp.MustCompile(`^(cache-control|content-(disposition|encoding|language|type)|expires|` +
	`x-amz-(meta-.*|grant-.*|tagging|storage-class|website-redirect-location))$`)

// header returns the headers for a request, without the grants to users that no longer exist.
func (a attributes) header(users []string) http.Header {
	out := http.Header{}
	for _, attribute := range a {
		name := string(attribute.Name)
		value := string(attribute.Value)
		user, isUser := strings.CutPrefix(value, "id=")
		if !savedHeader.MatchString(name) || isUser && strings.HasPrefix(name, "x-amz-grant-") &&
			!slices.Contains(users, user) {
			continue
		}
		out.Set(name, strings.Join(append(out.Values(name), value), ","))
	}
	return out
}

// acl returns the owner and the grants of a bucket or an object.
func (g *Gateway) acl(ctx context.Context, bucket, key string) (out attributes, err error) {
	var policy struct {
		Owner  string `xml:"Owner>ID"`
		Grants []struct {
			Grantee    struct{ ID, URI string }
			Permission []string
		} `xml:"AccessControlList>Grant"`
	}
	err = g.do(ctx, subresource(http.MethodGet, bucket, key, "acl"), &policy)
	out.add(ownerAttribute, policy.Owner)
	for _, grant := range policy.Grants {
		grantee := "id=" + grant.Grantee.ID
		if grant.Grantee.URI != "" {
			grantee = "uri=" + grant.Grantee.URI
		}
		for _, permission := range grant.Permission {
			out.add("x-amz-grant-"+strings.ReplaceAll(strings.ToLower(permission), "_", "-"), grantee)
		}
	}
	return out, err
}

// mark is the only grant of a bucket whose restore is incomplete. Unlike a tag, it can be set with the creation.
func mark() repository.Attribute {
	return repository.Attribute{Name: "x-amz-grant-read-acp", Value: "id=" + systemUser}
}

// IsLost reports whether a bucket is missing, or its restore is incomplete.
func (g *Gateway) IsLost(ctx context.Context, bucket string) (bool, error) {
	acl, err := g.acl(ctx, bucket, "")
	if statusOf(err) == http.StatusNotFound {
		return true, nil
	}
	return slices.Contains(acl, mark()), err
}

// Settings are the settings of a bucket. frozen: backups contain them
type Settings struct {
	Name      string            `json:"name"`
	ACL       attributes        `json:"acl"`
	Documents map[string]string `json:"documents"` // documents as S3 returns them, by the name of their subresource
	Quota     *Quota            `json:"quota,omitempty"`
}

// Subresources of a bucket that a restore treats specially.
const objectLock, versioning, accessBlock, policy = "object-lock", "versioning", "publicAccessBlock", "policy"

func subresources() []string {
	return append(laterSubresources(), versioning, objectLock, "cors", "lifecycle", "tagging", accessBlock, policy)
}

// laterSubresources returns those that release 0.4 did not save. A bucket without one has an empty document, so that a
// restore removes it only if the backup shows that.
func laterSubresources() []string { return []string{"encryption", "requestPayment"} }

// Settings returns the settings of a bucket, or nil if it does not exist.
func (g *Gateway) Settings(ctx context.Context, bucket string) (*Settings, error) {
	acl, err := g.acl(ctx, bucket, "")
	switch {
	case statusOf(err) == http.StatusNotFound:
		return nil, nil
	case err != nil:
		return nil, err
	case slices.Contains(acl, mark()):
		return nil, errors.New("its restore is incomplete; repeat that")
	}
	s := &Settings{Name: bucket, ACL: acl, Documents: map[string]string{}}
	for _, name := range subresources() {
		switch _, body, err := g.fetch(ctx, subresource(http.MethodGet, bucket, "", name)); {
		case statusOf(err) == http.StatusNotFound && slices.Contains(laterSubresources(), name):
			s.Documents[name] = ""
		case statusOf(err) == http.StatusNotFound:
		case err != nil:
			return nil, fmt.Errorf("cannot read its %s: %w", name, err)
		case name != versioning || strings.Contains(string(body), "<Status>"):
			s.Documents[name] = string(body)
		}
	}
	s.Quota, err = g.quota(ctx, bucket)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// setDocument sets a setting of a bucket, or removes it if the document is empty.
func (g *Gateway) setDocument(ctx context.Context, bucket, name, document string) error {
	r := subresource(http.MethodPut, bucket, "", name)
	r.document = []byte(document)
	if document == "" {
		r.method = http.MethodDelete
		r.document = nil
	}
	if document == "" && (name == versioning || name == objectLock) {
		return nil // they cannot be removed
	}
	if err := g.do(ctx, r, nil); err != nil && (document != "" || statusOf(err) != http.StatusNotFound) {
		return fmt.Errorf("cannot set its %s: %w", name, err)
	}
	return nil
}

// arn returns the name of a bucket in a policy.
func arn(bucket string) string {
	if !strings.Contains(bucket, ":") {
		bucket = ":" + bucket
	}
	return "arn:aws:s3::" + bucket
}

// policyFor returns the saved policy for a bucket that may have another name.
func (s *Settings) policyFor(bucket string) string {
	local := func(name string) string { return name[strings.Index(name, ":")+1:] }
	own := regexp.MustCompile(`("arn:aws:s3:[^:"]*:[^:"]*:)` + regexp.QuoteMeta(local(s.Name)) + `(\\?/|")`)
	return own.ReplaceAllString(s.Documents[policy], "${1}"+local(bucket)+"${2}")
}
