package spec

import (
	"strings"
	"testing"
)

func TestValidateOpenStack(t *testing.T) {
	const sum = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	network := func(n CloudNetwork) OpenStack { return OpenStack{Networks: map[string]CloudNetwork{"lab": n}} }
	image := func(i cloudImage) OpenStack { return OpenStack{Images: map[string]cloudImage{"debian": i}} }
	const card, own = "52:54:00:00:00:0a", "52:54:00:00:00:0b"
	physical := func(m map[string]string) OpenStack { return OpenStack{Physical: m} }
	router := func(r cloudRouter) OpenStack {
		return OpenStack{Networks: map[string]CloudNetwork{
			"out": {Subnet: "10.1.0.0/24", External: true}, "lab": {Subnet: "10.2.0.0/24"},
		},
			Routers: map[string]cloudRouter{"edge": r}}
	}
	for name, test := range map[string]struct {
		spec OpenStack
		ok   bool
	}{
		"nothing":            {OpenStack{}, true},
		"quotas":             {OpenStack{Projects: map[string]map[string]int{"lab": {"cores": 8, "ram": -1}}}, true},
		"grace period":       {OpenStack{ShutdownGracePeriod: "5m"}, true},
		"grace too long":     {OpenStack{ShutdownGracePeriod: "301s"}, false},
		"grace of no unit":   {OpenStack{ShutdownGracePeriod: "180"}, false},
		"quota below none":   {OpenStack{Projects: map[string]map[string]int{"lab": {"cores": -2}}}, false},
		"project of its own": {OpenStack{Projects: map[string]map[string]int{"service": nil}}, false},
		"name of two lines":  {OpenStack{Region: "a\nb"}, false},
		"flavor":             {OpenStack{Flavors: map[string]cloudFlavor{"x": {CPUs: 1, Memory: 64}}}, true},
		"flavor of no CPU":   {OpenStack{Flavors: map[string]cloudFlavor{"x": {Memory: 64}}}, false},
		"network": {
			network(CloudNetwork{Subnet: "10.1.0.0/24", Gateway: "10.1.0.254", DNS: []string{"10.1.0.1"}}), true,
		},
		"host bits":          {network(CloudNetwork{Subnet: "10.1.0.1/24"}), false},
		"gateway elsewhere":  {network(CloudNetwork{Subnet: "10.1.0.0/24", Gateway: "10.2.0.1"}), false},
		"VLAN of no network": {network(CloudNetwork{Subnet: "10.1.0.0/24", VLAN: 5}), false},
		"VLAN":               {network(CloudNetwork{Subnet: "10.1.0.0/24", VLAN: 5, Physical: "plant"}), true},
		"image":              {image(cloudImage{URL: "https://x.example/a.qcow2", SHA256: sum}), true},
		"image of no sum":    {image(cloudImage{URL: "https://x.example/a.qcow2"}), false},
		"image by ftp":       {image(cloudImage{URL: "ftp://x.example/a", SHA256: sum}), false},
		"image format":       {image(cloudImage{URL: "file:///a", SHA256: sum, Format: "vdi"}), false},
		"range":              {network(CloudNetwork{Subnet: "10.1.0.0/24", Range: "10.1.0.100-10.1.0.199"}), true},
		"range elsewhere":    {network(CloudNetwork{Subnet: "10.1.0.0/24", Range: "10.1.0.100-10.1.1.1"}), false},
		"range backwards":    {network(CloudNetwork{Subnet: "10.1.0.0/24", Range: "10.1.0.9-10.1.0.1"}), false},
		"range of one":       {network(CloudNetwork{Subnet: "10.1.0.0/24", Range: "10.1.0.9"}), false},
		"physical":           {physical(map[string]string{"plant": card, "yard": "", "shed": ""}), true},
		"physical by name":   {physical(map[string]string{"plant": "eth1"}), true},
		"physical by typo":   {physical(map[string]string{"plant": "52:54:00:12:34"}), false},
		"physical, long":     {physical(map[string]string{"plant-of-steel": card}), false},
		"two on one card":    {physical(map[string]string{"plant": card, "yard": strings.ToUpper(card)}), false},
		"the host's own":     {physical(map[string]string{"plant": strings.ToUpper(own)}), false},
		// may be in a store
		"on an unknown one": {network(CloudNetwork{Subnet: "10.1.0.0/24", Physical: "plant"}), true},
		"router":            {router(cloudRouter{External: "out", Networks: []string{"lab"}}), true},
		"router to nowhere": {router(cloudRouter{External: "lab"}), false},
		"router of nobody":  {router(cloudRouter{External: "out", Networks: []string{"labs"}}), false},
		"router in a ring":  {router(cloudRouter{External: "out", Networks: []string{"out"}}), false},
	} {
		if err := test.spec.Validate([]Interface{
			{MAC: own, Addresses: []string{"10.0.0.2/24"}}, {MAC: card},
		}); (err == nil) != test.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}
