// Package policy verifies a release in a registry with containers/image, the library behind podman, skopeo and CRI-O.
// It uses the policy that an administrator would write for those tools (sigstoreSigned, use-sigstore-attachments,
// exactRepository).
//
// Hosts rely on release.Verify. `roost image verify` additionally runs this independent implementation of the same
// specification. It is a separate package because the library is larger than all of depot, and the daemon does not
// need it. The local containers configuration is never read.
package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containers/image/v5/docker"
	"github.com/containers/image/v5/image"
	"github.com/containers/image/v5/signature"
	"github.com/containers/image/v5/types"
	"github.com/google/go-containerregistry/pkg/authn"
	registries "github.com/google/go-containerregistry/pkg/name"

	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Options configures access to the registry.
type Options struct {
	PlainHTTP bool // accept HTTP and unknown certificates; implied for loopback registries
	// directory with ca.crt, client.cert and client.key, as in /etc/containers/certs.d
	Certificates string
	Keychain     authn.Keychain // credentials; nil: none
}

// ErrRefused is wrapped by Check when the policy of containers/image rejects the release.
var ErrRefused = errors.New("containers/image refuses the release")

// Check uses containers/image to verify that one of keys (PEM, as in a trust file) signed the release at ref under the
// given name. ref must identify one release in a registry.
func Check(ctx context.Context, ref string, keys []byte, name string, o Options) error {
	r, err := depot.ParseReference(ref)
	if err != nil {
		return err
	}
	if r.Kind != depot.KindRegistry || r.Repository == "" || (r.Version == "" && r.Digest == "") {
		return fmt.Errorf("cannot check %s with containers/image: want HOST/REPOSITORY:VERSION or @DIGEST", ref)
	}
	if _, err := release.ParseKeys(keys); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "roost-policy-")
	if err != nil {
		return fmt.Errorf("cannot check %s: %w", ref, err)
	}
	defer os.RemoveAll(dir)
	if err := check(ctx, r, dir, keys, name, o); err != nil {
		return fmt.Errorf("cannot check %s: %w", ref, err)
	}
	return nil
}

func check(ctx context.Context, r depot.Reference, dir string, keys []byte, name string, o Options) error {
	system, err := systemContext(r, dir, o)
	if err != nil {
		return err
	}
	policy, err := newPolicy(r, dir, keys, name)
	if err != nil {
		return err
	}
	defer policy.Destroy() //nolint:errcheck // it frees memory only
	which := ":" + depot.Tag(images.Version(r.Version))
	if r.Digest != "" {
		which = "@" + string(r.Digest)
	}
	reference, err := docker.ParseReference("//" + r.Host + "/" + r.Repository + which)
	if err != nil {
		return err
	}
	source, err := reference.NewImageSource(ctx, system)
	if err != nil {
		return err
	}
	defer source.Close()
	accepted, err := policy.IsRunningImageAllowed(ctx, image.UnparsedInstance(source, nil))
	if accepted && err == nil {
		return nil
	}
	var requirement signature.PolicyRequirementError
	var invalid signature.InvalidSignatureError
	if err == nil || errors.As(err, &requirement) || errors.As(err, &invalid) {
		return fmt.Errorf("%w: %v", ErrRefused, err)
	}
	return err
}

// systemContext points the library at configuration files in dir instead of those of the system.
func systemContext(r depot.Reference, dir string, o Options) (*types.SystemContext, error) {
	registries := filepath.Join(dir, "registries.conf")
	attachments := filepath.Join(dir, "registries.d")
	none := filepath.Join(dir, "none")
	configuration, err := json.Marshal(map[string]any{ // JSON is YAML
		"docker": map[string]any{r.Host + "/" + r.Repository: map[string]any{"use-sigstore-attachments": true}},
	})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		os.Mkdir(attachments, 0o700), os.Mkdir(none, 0o700), os.WriteFile(registries, nil, 0o600),
		os.WriteFile(filepath.Join(attachments, "roost.yaml"), configuration, 0o600),
		os.WriteFile(filepath.Join(dir, "auth.json"), []byte("{}"), 0o600),
	); err != nil {
		return nil, err
	}
	certificates := o.Certificates
	if certificates == "" {
		certificates = none
	}
	system := &types.SystemContext{
		RegistriesDirPath: attachments, SystemRegistriesConfPath: registries, SystemRegistriesConfDirPath: none,
		AuthFilePath: filepath.Join(dir, "auth.json"), DockerCertPath: certificates,
		UserShortNameAliasConfPath: filepath.Join(dir, "aliases"),
	}
	system.DockerAuthConfig, err = credentials(r, o.Keychain)
	if err != nil {
		return nil, err
	}
	if o.PlainHTTP || r.Loopback() {
		system.DockerInsecureSkipTLSVerify = types.OptionalBoolTrue
	}
	return system, nil
}

// credentials returns the keychain's credentials for the registry, or nil.
func credentials(r depot.Reference, keychain authn.Keychain) (*types.DockerAuthConfig, error) {
	if keychain == nil {
		return nil, nil
	}
	registry, err := registries.NewRegistry(r.Host, registries.StrictValidation)
	if err != nil {
		return nil, err
	}
	auth, err := keychain.Resolve(registry)
	if err != nil || auth == authn.Anonymous {
		return nil, err
	}
	config, err := auth.Authorization()
	if err != nil {
		return nil, err
	}
	return &types.DockerAuthConfig{Username: config.Username, Password: config.Password,
		IdentityToken: config.IdentityToken}, nil
}

// newPolicy returns a policy that accepts only images in the given repository that one of keys signed under the
// release's name.
func newPolicy(r depot.Reference, dir string, keys []byte, name string) (*signature.PolicyContext, error) {
	identity, err := signature.NewPRMExactRepository(release.Reference(name))
	if err != nil {
		return nil, err
	}
	paths, err := splitKeys(dir, keys)
	if err != nil {
		return nil, err
	}
	signed, err := signature.NewPRSigstoreSigned(signature.PRSigstoreSignedWithKeyPaths(paths),
		signature.PRSigstoreSignedWithSignedIdentity(identity))
	if err != nil {
		return nil, err
	}
	return signature.NewPolicyContext(&signature.Policy{
		Default: signature.PolicyRequirements{signature.NewPRReject()},
		Transports: map[string]signature.PolicyTransportScopes{
			docker.Transport.Name(): {r.Host + "/" + r.Repository: signature.PolicyRequirements{signed}},
		},
	})
}

// splitKeys writes each key to a file of its own, as the library reads one per file.
func splitKeys(dir string, keys []byte) ([]string, error) {
	var paths []string
	for i, block := range release.SplitKeys(keys) {
		path := filepath.Join(dir, fmt.Sprintf("key-%d.pem", i))
		if err := os.WriteFile(path, block, 0o600); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}
