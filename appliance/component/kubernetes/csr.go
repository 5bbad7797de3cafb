package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

// Users and programs get client certificates in the standard way (Kubernetes documentation, "Certificates and
// Certificate Signing Requests"): they create a request, an authorized user approves it, and the site signs it.

const (
	signerName   = "kubernetes.io/kube-apiserver-client"
	requestsPath = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
)

// signingRequest is a certificates.k8s.io/v1 CertificateSigningRequest.
type signingRequest struct {
	Metadata kube.Meta `json:"metadata"`
	Spec     struct {
		Request []byte   `json:"request"` // PEM
		Signer  string   `json:"signerName"`
		Seconds int64    `json:"expirationSeconds"`
		Usages  []string `json:"usages"`
	} `json:"spec"`
	Status struct {
		Certificate []byte           `json:"certificate"`
		Conditions  []kube.Condition `json:"conditions"`
	} `json:"status"`
}

// pending reports whether a request is approved, but neither signed nor rejected.
func (r *signingRequest) pending() bool {
	has := func(kind string) bool {
		return slices.ContainsFunc(r.Status.Conditions, func(c kube.Condition) bool { return c.Type == kind })
	}
	return r.Spec.Signer == signerName && len(r.Status.Certificate) == 0 &&
		has("Approved") && !has("Denied") && !has("Failed")
}

// check rejects usages that this signer does not support.
func (r *signingRequest) check() error {
	for _, usage := range r.Spec.Usages {
		if !slices.Contains([]string{"client auth", "digital signature", "key encipherment"}, usage) {
			return fmt.Errorf("%s does not sign certificates for %q", signerName, usage)
		}
	}
	if !slices.Contains(r.Spec.Usages, "client auth") {
		return fmt.Errorf("%s signs certificates for %q only, which the request does not list",
			signerName, "client auth")
	}
	return nil
}

// signRequests signs the approved certificate requests. It acts in the step's check, because a pending request must
// not make the component unready.
func (r *reconciler) signRequests(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		list := struct {
			Items []signingRequest `json:"items"`
		}{}
		if err := client.Get(ctx, requestsPath, &list); err != nil {
			return err
		}
		for _, csr := range list.Items {
			if !csr.pending() {
				continue
			}
			if err := r.completeRequest(ctx, client, &csr); err != nil {
				r.Log.Warn("cannot sign a certificate request", "request", csr.Metadata.Name, "error", err)
			}
		}
		return nil
	})
}

func (r *reconciler) completeRequest(ctx context.Context, client *kube.Client, csr *signingRequest) error {
	status, err := r.sign(ctx, csr)
	if err != nil {
		return err
	}
	body, err := json.Marshal(kube.Object{"status": status})
	if err != nil {
		return err
	}
	// Server-side apply does not work here: the API server ignores changes of a request's conditions.
	path := requestsPath + "/" + url.PathEscape(csr.Metadata.Name) + "/status"
	return client.Do(ctx, http.MethodPatch, path, "application/merge-patch+json", body, nil)
}

// sign returns the new status of a request: a certificate, or the reason for its rejection.
func (r *reconciler) sign(ctx context.Context, csr *signingRequest) (kube.Object, error) {
	err := csr.check()
	if err == nil {
		var material *api.Credentials
		material, err = r.Join(ctx, api.CredentialRequest{
			Schema:   1,
			Requests: map[string]string{certCSR: string(csr.Spec.Request)},
			Seconds:  csr.Spec.Seconds,
		})
		if err == nil {
			return kube.Object{"certificate": []byte(material.Certificates[certCSR])}, nil
		}
		if !api.Invalid.In(err) && !api.Denied.In(err) {
			return nil, err // the site is unavailable; retry later
		}
	}
	failed := kube.Condition{Type: "Failed", Status: "True", Reason: "SignerValidationFailure", Message: err.Error()}
	return kube.Object{"conditions": append(csr.Status.Conditions, failed)}, nil
}
