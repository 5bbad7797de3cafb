package server

import "net/http"

func (s *Server) fenceRoutes() []route {
	const path = "/v1/hosts/{host}/fence"
	return []route{
		on(http.MethodGet, path, reader, "showFencingOfHost", show("host", s.config.Fences.Show)),
		on(http.MethodPost, path, operator, "fenceHost", change("host", s.config.Fences.Fence)).audited("fence host"),
	}
}
