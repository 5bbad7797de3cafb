package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

const adminGroup = "system:masters"

// Applications is the access of the site's control plane to the cluster, for its applications.
type Applications struct {
	Secrets func(context.Context) (component.Secrets, error)
}

// Connect returns a client with the rights of a cluster admin.
func (a Applications) Connect(ctx context.Context) (*kube.Client, error) {
	have, err := a.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	return connectAsSubject(subject{name: "roost:controller", group: adminGroup}, have, time.Now())
}

// Kubeconfig returns a credential for this host's proxy. Its user is a cluster admin, or has no rights of its own.
func (a Applications) Kubeconfig(ctx context.Context, user string, admin bool, life time.Duration) ([]byte, error) {
	have, err := a.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	request, err := newRequest(key)
	if err != nil {
		return nil, err
	}
	s := subject{name: user, life: life}
	if admin {
		s.group = adminGroup
	}
	cert, err := signAs(request, s, have[clusterCA+".crt"], have[clusterCA+".key"], time.Now())
	if err != nil {
		return nil, err
	}
	config := kubeconfig(proxyPort, "", "")
	config["clusters"] = []any{kube.Object{"name": "roost", "cluster": kube.Object{
		"server": loopbackURL(proxyPort), "certificate-authority-data": have[clusterCA+".crt"],
	}}}
	config["users"] = []any{kube.Object{"name": "roost", "user": kube.Object{
		"client-certificate-data": []byte(cert), "client-key-data": key,
	}}}
	return json.Marshal(config)
}

// OperatorRights reports whether operators are confined to some namespaces, and whether they may edit one, or could if
// it existed. security is the setting podSecurity.
func (a Applications) OperatorRights(
	ctx context.Context, client *kube.Client, name, security string,
) (confined, mayEdit bool, err error) {
	have, err := a.Secrets(ctx)
	if err != nil {
		return false, false, err
	}
	if cmp.Or(security, string(have[securityMarker]), spec.Privileged) == spec.Privileged {
		return false, true, nil
	}
	path := "/api/v1/namespaces/" + url.PathEscape(name)
	namespace := kube.Namespace{Metadata: kube.Meta{Name: name}}
	pods, podsErr := kube.ListByName(ctx, client, path+"/pods", func(p *kube.Pod) kube.Meta { return p.Metadata })
	var local, global kube.List[binding]
	err = errors.Join(podsErr, kube.IgnoreNotFound(client.Get(ctx, path, &namespace)),
		client.Get(ctx, rbacPath+"/rolebindings", &local), client.Get(ctx, rbacPath+"/clusterrolebindings", &global))
	if err != nil {
		return false, false, err
	}
	bindings := append(local.Items, global.Items...)
	may, err := editable([]kube.Namespace{namespace}, pods, bindings, rulesFrom(ctx, client))
	return true, may[name], err
}
