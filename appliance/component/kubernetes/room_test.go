package kubernetes

import (
	"fmt"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/appliance/spec"
	"roost/images"
)

func TestPodRequests(t *testing.T) {
	const small, large = `"resources":{"requests":{"memory":"1Mi"}}`, `"resources":{"requests":{"memory":"8Mi"}}`
	const sidecar = `{"restartPolicy":"Always",` + small + `}`
	for text, want := range map[string]int64{
		`"spec":{"containers":[{}]}`:                                                        0,
		`"spec":{"containers":[{` + small + `},{` + large + `}]}`:                           9,
		`"spec":{"containers":[{` + small + `}],"initContainers":[{` + large + `}]}`:        8,
		`"spec":{"containers":[{` + large + `}],"initContainers":[` + sidecar + `]}`:        9,
		`"spec":{"initContainers":[` + sidecar + `,{` + large + `}]}`:                       9,
		`"spec":{"containers":[{` + small + `}],` + large + `,"overhead":{"memory":"2Mi"}}`: 10,
		`"spec":{"containers":[{` + large + `}]},"status":{"phase":"Succeeded"}`:            0,
	} {
		if got := kubetest.Parse[podRequests](t, "[{"+text+"}]")[0].bytes(); got != want<<20 {
			t.Errorf("%s requests %d bytes, want %d MiB", text, got, want)
		}
	}
}

func TestRefusedPods(t *testing.T) {
	var p plan
	p.takenPorts = kubetest.Parse[images.Port](t, `[{"port":6800,"last":7568,"protocol":"tcp"}]`)
	p.loopbackPorts = []images.Port{{Number: 2379, Protocol: "tcp", Local: true}}
	ports := func(text string) string { return `[{"ports":[{"protocol":"TCP",` + text + `}]}]` }
	for text, want := range map[string]bool{
		`"containers":` + ports(`"containerPort":22`):                   false,
		`"containers":` + ports(`"hostPort":8080`):                      false,
		`"containers":` + ports(`"hostPort":67`):                        false, // the hosts use UDP
		`"containers":` + ports(`"hostPort":22,"hostIP":"10.0.0.1"`):    true,
		`"containers":` + ports(`"hostPort":7000`):                      true,
		`"containers":` + ports(`"hostPort":53`):                        true,
		`"containers":` + ports(`"hostPort":53,"hostIP":"0.0.0.0"`):     true,
		`"containers":` + ports(`"hostPort":53,"hostIP":"10.0.0.1"`):    false,
		`"containers":` + ports(`"hostPort":2379,"hostIP":"127.0.0.1"`): true,
		`"initContainers":` + ports(`"hostPort":22`):                    true,
		`"hostNetwork":true,"containers":` + ports(`"hostPort":22`):     false,
	} {
		if got := p.refusesPod(kubetest.Parse[podPorts](t, `[{"spec":{`+text+`}}]`)[0]); got != want {
			t.Errorf("%s: refused is %t", text, got)
		}
	}
}

// TestRoom checks an old cluster's controller with 16 GiB, of which the protection would reserve 2.
func TestRoom(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	delete(c.secrets, protectionMarker)
	h.Image = append(h.Image, images.Component{Name: name})
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	reported := func(config *spec.Config) api.ProtectionBlocker {
		var status api.ServiceStatus
		h.Report(config, &status)
		return status.ProtectionBlocker
	}
	const ssh = `{"spec":{"ports":[{"port":22,"protocol":"TCP"}]},` +
		`"status":{"loadBalancer":{"ingress":[{"ip":"10.77.0.2"}]}}}`
	for _, test := range []struct {
		requested, used, processes int64 // GiB, GiB and a count
		annotations, service       string
		want                       api.ProtectionBlocker
	}{
		{requested: 15, want: api.ProtectionRequests},
		{used: 13, want: api.ProtectionUsage},
		{processes: podPIDs, want: api.ProtectionProcesses},
		{service: ssh, want: api.ProtectionPorts},
		{annotations: `"` + cordonAnnotation + `":"true"`, want: api.ProtectionUnchecked},
		{requested: 14, used: 12, want: api.ProtectionUnchecked}, // the first check without a blocker
		{requested: 14, used: 12},
	} {
		c.put(kube.NodePath("one"), `{"metadata":{"annotations":{`+test.annotations+`}},`+
			`"status":{"allocatable":{"memory":"16777216Ki"}}}`)
		c.put("/api/v1/services", `{"items":[`+test.service+`]}`)
		c.put("/api/v1/pods", fmt.Sprintf(`{"items":[{"spec":{"resources":{"requests":{"memory":"%dGi"}}}}]}`,
			test.requested))
		writeFiles(t, h.Root, map[string]string{
			podsCgroup + "/memory.current":                   fmt.Sprint(test.used << 30),
			podsCgroup + "/kubepods-pod1.slice/pids.current": fmt.Sprint(test.processes),
			"var/log/pods/shop_web_1/0.log":                  "",
		})
		if err := h.checkRoom(t.Context(), wanted(), nil); err != nil || reported(wanted()) != test.want {
			t.Errorf("%+v: the node reports %q, %v", test, reported(wanted()), err)
		}
	}
	c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"shop","name":"dns"},
		"spec":{"nodeName":"two","containers":[{"ports":[{"hostPort":53,"protocol":"UDP"}]}]}}]}`)
	if err := h.checkRoom(t.Context(), wanted(), nil); err != nil {
		t.Fatal(err)
	}
	var status api.ServiceStatus
	h.Report(wanted(), &status)
	if status.ProtectionBlocker != api.ProtectionHostPort || status.ProtectionPod != "shop/dns" {
		t.Errorf("with a hostPort, the node reports %q for %q", status.ProtectionBlocker, status.ProtectionPod)
	}
	c.put("/api/v1/pods", "not JSON")
	if err := h.checkRoom(t.Context(), wanted(), nil); err == nil || reported(wanted()) != api.ProtectionUnchecked {
		t.Errorf("after the error %v, the node reports %q", err, reported(wanted()))
	}
	if got := reported(configured(spec.Kubernetes{ProtectHosts: new(true)})); got != "" {
		t.Errorf("a protected node reports %q", got)
	}
}
