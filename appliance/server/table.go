package server

import (
	"cmp"
	"net/http"
	"slices"

	"roost/appliance/api"
)

// Routes are the routes of one manager, with handlers that call it. Their function, such as [VolumeRoutes], must also
// accept a nil manager: the route table calls it that way for the declarations alone.
type Routes []route

// table returns all routes, in the order of the API's reference. Each resource defines its routes in its own file.
func (s *Server) table() []route {
	routes := slices.Concat(
		s.siteRoutes(),
		s.controllerRoutes(),
		s.recoveryRoutes(),
		s.bind(BackupSetupRoutes(nil)),
		s.backupRoutes(),
		s.bind(GroupRoutes(nil)),
		s.siteConfigRoutes(),
		s.operatorRoutes(),
		s.certificateRoutes(),
		s.sessionRoutes(),
		s.bind(SecretRoutes(nil)),
		s.enrollmentRoutes(),
		s.hostRoutes(),
		s.bind(EncryptionRoutes(nil, nil, nil)),
		s.bind(FenceRoutes(nil)),
		s.bmcRoutes(),
		s.upsRoutes(),
		s.journalRoutes(),
		s.diagnosisRoutes(),
		s.remoteRoutes(),
		s.alarmRoutes(),
		s.receiverRoutes(),
		s.metricRoutes(),
		s.componentRoutes(),
		s.releaseRoutes(),
		s.updateRoutes(),
		s.bind(OperationRoutes(nil)),
		s.recordRoutes(),
		s.usageRoutes(),
		s.bind(DumpRoutes(nil, nil)),
		s.bind(FleetRoutes(nil)),
		s.bind(VolumeRoutes(nil)),
		s.bind(VerificationRoutes(nil)),
		[]route{s.checklistRoute()},
		s.registryRoutes(),
		s.bind(ApplicationRoutes(nil)),
		s.bind(VMImageRoutes(nil, nil)),
		s.bind(VMRoutes(nil, nil)),
		s.bind(DataBackupRoutes(nil)),
		s.bind(QuorumRecoveryRoutes(nil, nil)),
		s.bind(WorkloadRoutes(nil)),
		s.bind(InspectionRoutes(nil)),
		s.bind(TunnelRoutes(nil)),
		[]route{s.firewallRoute(), s.pollRoute(), s.openAPIRoute()},
	)
	for i, r := range routes {
		if r.needsController && s.config.Controller == nil {
			r = r.withoutManager()
		}
		routes[i] = r.withDefaults()
	}
	for _, r := range s.config.Routes {
		if indexOf(routes, r.ID) < 0 { // the OpenAPI document and the access matrix would not have it
			panic("the route table in appliance/server/table.go does not list " + r.ID)
		}
	}
	return routes
}

// bind returns the routes of [Config.Routes] that match the declared ones. The others respond as on a seed.
func (s *Server) bind(declared Routes) (routes []route) {
	for _, r := range declared {
		if i := indexOf(s.config.Routes, r.ID); i >= 0 {
			routes = append(routes, s.config.Routes[i])
		} else {
			routes = append(routes, r.withoutManager())
		}
	}
	return routes
}

func indexOf(routes []route, id string) int {
	return slices.IndexFunc(routes, func(r route) bool { return r.ID == id })
}

var errSeed error = api.Conflict.Errorf("cannot do this: the site has no controller yet, only a seed")

// withoutManager replaces the handler by the response of a seed. The policy of the route still applies.
func (r route) withoutManager() route {
	err := cmp.Or(r.seedError, errSeed)
	switch {
	case r.Stream != nil:
		r.Stream = func(*call, http.ResponseWriter) error { return err }
		r.auditsErrors = true
	case r.seedResult != nil:
		r.Handle = func(*call, any) (any, error) { return r.seedResult, nil }
	default:
		r.Handle = func(*call, any) (any, error) { return nil, err }
	}
	return r
}

// onController declares that the handler uses [Config.Controller], so that a seed refuses the route.
func (r route) onController() route {
	r.needsController = true
	return r
}

// seedCannot names the action in the error with which a seed refuses the route.
func (r route) seedCannot(action string) route {
	r.seedError = api.Conflict.Errorf("cannot %s: the site has no controller yet", action)
	return r
}
