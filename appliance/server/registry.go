package server

import (
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/registry"
	"roost/appliance/rest"
)

func (s *Server) registryRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/registry/images", reader, "listRegistryImages", s.registryImages).activeOnly().
			onController(),
		on(http.MethodDelete, "/v1/registry/images/{image}", operator, "deleteRegistryImage", s.deleteRegistryImage).
			audited("delete image").onController(),
	}
}

func (s *Server) registryImages(c *call, _ *nothing) (*api.RegistryImages, error) {
	return s.config.Controller.Images.List(c.ctx)
}

func (s *Server) deleteRegistryImage(c *call, _ *nothing) (nothing, error) {
	return nothing{}, s.config.Controller.Images.Delete(c.ctx, c.by, c.path("image"))
}

func (s *Server) servesImages(r *http.Request) bool {
	return s.config.Controller != nil && registry.Serves(r.URL.Path)
}

// serveImages protects the registry of container images: hosts pull, controllers replicate, and admins push. A push
// needs that role because, like a mirror, it can replace the images of privileged pods. A package cannot, so operators
// push those.
func (s *Server) serveImages(c *call, w http.ResponseWriter) {
	isRead := c.request.Method == http.MethodGet || c.request.Method == http.MethodHead
	need := admin
	isReplica := registry.IsReplica(c.request.URL.Path)
	if isReplica || c.caller.Kind == "node" {
		need = node
	} else if isRead || registry.IsPackage(c.request.URL.Path) {
		need = operator // a refused HEAD has no body, so the first write explains the missing role
	}
	if !isReplica {
		if err := s.requireActive(c); err != nil {
			rest.Fail(w, err)
			return
		}
	}
	defer s.streams.remove(c)
	r := route{access: need}
	if !isReplica {
		r = r.forAllHosts()
	}
	err := s.authorizeStream(c, w, r)
	recorder := &statusRecorder{ResponseWriter: w, status: http.StatusOK}
	switch {
	case err != nil:
		s.recordDenial(c, err)
		rest.Fail(recorder, err)
	case isReplica:
		s.config.Controller.Images.ServeReplica(w, c.request)
	case need == node:
		s.config.Controller.Images.ServePull(w, c.request)
	default:
		s.config.Controller.Images.ServePush(recorder, c.request, c.by)
	}
	if recorder.status >= 400 && c.caller.Kind == "operator" && !isRead {
		if _, record := s.refusals.detail(c.by.Name, "", s.config.Now()); record {
			s.audit(c, "push image", "registry"+strings.TrimPrefix(c.request.URL.Path, "/v2"), recorder.status)
		}
	}
}
