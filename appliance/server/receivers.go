package server

import "net/http"

func (s *Server) receiverRoutes() []route {
	const one = "/v1/receivers/{receiver}"
	messages := s.config.Messages
	return []route{
		on(http.MethodGet, "/v1/receivers", operator, "list receivers", list(messages.List)).atActive(),
		on(http.MethodPut, one, admin, "set receiver", change("receiver", messages.Set)),
		on(http.MethodDelete, one, admin, "remove receiver", act("receiver", messages.Remove)),
		on(http.MethodPost, one+"/test", operator, "test receiver", act("receiver", messages.Test)),
	}
}
