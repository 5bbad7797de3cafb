package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// A rotation follows Kubernetes' "Manual Rotation of CA Certificates" and "Encrypting Confidential Data at Rest". A pod
// reads the CAs when it starts, and may keep its token. So tokens change before the hosts restart, and certificates
// afterwards.

// generations returns the numbers whose change gives a host other credentials.
func generations(state api.Secrets) []int {
	return []int{state.Generations[name], state.Generation(name, api.SecretsSwitching),
		state.Generation(name, api.SecretsReissuing), state.Generation(name, api.SecretsRevoking)}
}

// Combine returns bundles of the trusted CAs and token keys, each beginning with the one that signs.
func (Authority) Combine(all []component.Secrets, state api.Secrets) (out component.Secrets, err error) {
	bundle := func(secret string, signer int) []byte {
		text := all[signer][secret]
		for i := state.Generation(name, api.SecretsRevoking); i < len(all); i++ {
			if i != signer {
				text = slices.Concat(text, all[i][secret])
			}
		}
		return text
	}
	out = maps.Clone(all[0]) // it has the cluster's defaults
	issuer := state.Generation(name, api.SecretsReissuing)
	current := state.Generation(name, api.SecretsSwitching)
	for _, ca := range []string{clusterCA, proxyCA, nodeCA, storeCA} {
		out[ca+".crt"] = bundle(ca+".crt", issuer)
		out[ca+".key"] = all[issuer][ca+".key"]
	}
	out[accountKey] = bundle(accountKey, current)
	out[encryptionKey] = all[current][encryptionKey]
	var keys [][]byte // the former ones still decrypt what a restore brings back
	for _, have := range all {
		keys = append(keys, have[encryptionKey])
	}
	out[encryptionFile], err = encryption(keys, current)
	return out, err
}

// rotationSteps returns the coordinator's steps that precede the restart of the hosts, or follow a rotation.
func (r *reconciler) rotationSteps() []component.Step {
	state := r.placement.Secrets
	if r.coordinates && !state.Rotates(name) && state.Generations[name] > 0 {
		withdraw := component.Step{Name: "withdraw CAs", Serves: component.Always, Apply: r.withdrawCAs}
		return []component.Step{component.PerGeneration(withdraw, r.Keys, state.Generations[name])}
	}
	if !r.coordinates || !state.Rotates(name) || state.Rotation.Stage != api.SecretsRestarting ||
		state.Rotation.Restarting != "" || len(state.Rotation.Restarted) > 0 {
		return nil
	}
	rewrite := component.Step{Name: "rewrite Secrets", Serves: component.Always, Apply: r.rewriteSecrets}
	return []component.Step{
		{Name: "CAs of pods", Check: r.podsHaveCAs, Limit: 2 * time.Minute, Serves: component.Always},
		component.PerGeneration(rewrite, r.Keys, state.Generations[name]),
	}
}

// withdrawCAs has the API servers publish their CAs again, once none has the old ones. They only ever add to the
// ConfigMap from which the controller manager, the scheduler and aggregated API servers take their trust.
func (r *reconciler) withdrawCAs(ctx context.Context) error {
	const path = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
	return r.withClient(certRoost, func(client *kube.Client) error {
		return kube.IgnoreNotFound(client.Do(ctx, http.MethodDelete, path, "", nil, nil))
	})
}

// podsHaveCAs returns nil if the controller manager has published both CAs in all namespaces.
func (r *reconciler) podsHaveCAs(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		var published kube.List[struct {
			Metadata kube.Meta
			Data     map[string]string
		}]
		err := client.Get(ctx, "/api/v1/configmaps?fieldSelector=metadata.name%3Dkube-root-ca.crt", &published)
		for _, c := range published.Items {
			if c.Data["ca.crt"] != string(r.read(clusterCA+".crt")) {
				return fmt.Errorf("namespace %s does not have the new CA yet", c.Metadata.Namespace)
			}
		}
		return err
	})
}

// tokenAnnotation is the generation of the key that has signed the token in a Secret.
const tokenAnnotation = "roost/token-generation"

// rewriteSecrets has each Secret encrypted with the new key, which the API server does even for an empty patch. It
// removes the tokens of service accounts, so that the controller manager signs new ones.
func (r *reconciler) rewriteSecrets(ctx context.Context) error {
	generation := strconv.Itoa(r.placement.Secrets.Generations[name])
	return r.withClient(certRoost, func(client *kube.Client) error {
		for next := ""; ; {
			var page struct {
				Metadata struct{ Continue string }
				Items    []struct {
					Type      string
					Immutable bool
					Metadata  struct {
						Namespace, Name string
						Annotations     map[string]string
					}
				}
			}
			if err := client.Get(ctx, "/api/v1/secrets?limit=50&continue="+url.QueryEscape(next), &page); err != nil {
				return err
			}
			for _, s := range page.Items {
				m := s.Metadata
				patch := kube.Object{}
				isToken := s.Type == "kubernetes.io/service-account-token"
				if isToken && !s.Immutable && m.Annotations[tokenAnnotation] != generation {
					patch["data"] = kube.Object{"token": nil}
					patch["metadata"] = kube.Object{"annotations": kube.Object{tokenAnnotation: generation}}
				}
				err := client.MergePatch(ctx, "/api/v1/namespaces/"+m.Namespace+"/secrets/"+m.Name, patch)
				if kube.IgnoreNotFound(err) != nil {
					return fmt.Errorf("cannot rewrite the Secret %s/%s: %w", m.Namespace, m.Name, err)
				}
			}
			next = page.Metadata.Continue
			if next == "" {
				return nil
			}
		}
	})
}
