package api

import "testing"

const testVM = "openstack/machine/0b5e1100-7c1d-4f6e-9a3b-5d2c8e4f7a10"

func TestValidateEntity(t *testing.T) {
	for path, valid := range map[string]bool{
		testVM: true, "openstack/network/physnet_1": true, "kubernetes/pod/shop/web-0.a": true,

		"": false, "host/worker-0": false, "openstack/machine/web": false, testVM + "/": false, testVM + "/disk": false,
		testVM + "\n": false, "openstack/network/": false, "openstack/network/a b": false,
		"kubernetes/pod/web": false, "kubernetes/pod/shop/Web": false, "kubernetes/pod/shop/web/0": false,
	} {
		if err := ValidateEntity(path); valid != (err == nil) || err != nil && !Invalid.In(err) {
			t.Errorf("%q: %v", path, err)
		}
	}
}

func FuzzCutEntity(f *testing.F) {
	f.Add(testVM + "/person/slow")
	f.Add("kubernetes/pod/person/person/person")
	f.Fuzz(func(t *testing.T, path string) {
		entity, rest := CutEntity(path)
		if entity != "" && (ValidateEntity(entity) != nil || path != entity && path != entity+"/"+rest) {
			t.Errorf("%q is cut into %q and %q", path, entity, rest)
		}
	})
}
