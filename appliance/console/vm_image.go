package console

import (
	"net/http"
	"strings"

	"roost/appliance/api"
)

func vmImagesRoute() route {
	return route{
		path: "/workloads/vm-images", title: "VM images", template: "vmimages",
		verb: "roost vm image list", call: "/v1/vm-images",
	}
}

func vmImageActions() []action {
	back := vmImagesRoute().path
	return []action{
		{
			path: "/vm-images/add", title: "Add an image", verb: "roost vm image add NAME URL", back: back,
			call: "/v1/vm-images", form: "vm-image", body: enteredVMImage,
			effect: func(*page) (*effect, error) {
				return &effect{Effects: []string{"the site downloads the image, which all projects can use"}}, nil
			},
		},
		{
			path: "/vm-images/{image}/remove", title: "Remove image", verb: "roost vm image remove {image}", back: back,
			call: "/v1/vm-images/{image}", method: http.MethodDelete, effect: removeVMImageEffect,
		},
	}
}

func enteredVMImage(p *page) any {
	text := func(field string) string { return strings.TrimSpace(p.Entered(field)) }
	r := &api.VMImageRequest{Name: text("name"), Source: text("source"), SHA256: text("sum"), UEFI: text("uefi") != ""}
	if len(r.SHA256) > 64 {
		r.SHA256, r.SHA512 = "", r.SHA256
	}
	return r
}

func removeVMImageEffect(p *page) (*effect, error) {
	image, err := get[api.VMImage](p, "/v1/vm-images/"+escape(p.request.PathValue("image")))
	if err != nil {
		return nil, err
	}
	return &effect{Lost: []string{"the image " + image.Name}, Stays: []string{"the disks of VMs"},
		Undo: "Add it again from its source."}, nil
}

// vmImageView is an image with the derived values that pages show.
type vmImageView struct{ api.VMImage }

// Badge returns the badge for its state.
func (i vmImageView) Badge() badge {
	switch i.State {
	case api.VMImageReady:
		return good(i.State)
	case api.VMImageFailed:
		return severe(api.Major, i.State)
	}
	return busy(i.State)
}

// VMImages returns the images of VMs, and their imports.
func (p *page) VMImages() (out []vmImageView, err error) {
	list, err := get[api.List[api.VMImage]](p, vmImagesRoute().call)
	if err != nil {
		return nil, err
	}
	for _, i := range list.Items {
		out = append(out, vmImageView{i})
	}
	return out, nil
}
