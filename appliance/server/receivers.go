package server

import "net/http"

func (s *Server) receiverRoutes() []route {
	const one = "/v1/receivers/{receiver}"
	messages := s.config.Messages
	return []route{
		on(http.MethodGet, "/v1/receivers", operator, "listReceivers", list(messages.List)).activeOnly().
			withoutSecrets(),
		on(http.MethodPut, one, admin, "setReceiver", change("receiver", messages.Set)).
			audited("set receiver"),
		on(http.MethodDelete, one, admin, "removeReceiver", act("receiver", messages.Remove)).
			audited("remove receiver"),
		on(http.MethodPost, one+"/test", operator, "testReceiver", act("receiver", messages.Test)).
			audited("test receiver").anySession(),
	}
}
