package server

import (
	"net/http"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/manager/fault"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// hostAlarmsLimit is in bytes. A host sends up to a megabyte at once, and JSON escaping can enlarge that.
const hostAlarmsLimit = 8 << 20

func (s *Server) alarmRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	faults := s.config.Faults
	return []route{
		on(get, "/v1/alarms", reader, "listAlarms", s.alarms).
			reads("all", "severity", "entity", "state", "prefix", "holds", "after", "limit", "max").watched("alarm"),
		on(get, "/v1/alarm-overview", reader, "sumUpAlarmsAndListTheMostSevereFirst", s.alarmOverview).
			reads("match", "show", "from", "limit").watched("alarm"),
		on(post, "/v1/alarms", operator, "raiseAlarm", submit(faults.Raise)).
			audited("raise alarm").anySession(),
		on(get, "/v1/alarms/{alarm}", reader, "showAlarm", s.alarm),
		on(post, "/v1/alarms/{alarm}/acknowledge", operator, "acknowledgeAlarm", change("alarm", faults.Acknowledge)).
			audited("acknowledge alarm").optionalBody().anySession(),
		on(post, "/v1/alarms/{alarm}/shelve", operator, "shelveAlarm", change("alarm", faults.Shelve)).
			audited("shelve alarm").anySession(),
		on(post, "/v1/alarms/{alarm}/unshelve", operator, "unshelveAlarm", act("alarm", faults.Unshelve)).
			audited("unshelve alarm").anySession(),
		on(post, "/v1/alarms/{alarm}/clear", operator, "clearAlarmThatAnOperatorRaised", act("alarm", faults.Clear)).
			audited("clear alarm that an operator raised").anySession(),
		on(post, "/v1/node/alarms", node, "reportWhatTheHostFindsWrong", s.ingestConditions).
			audited("report what the host finds wrong").maxBody(hostAlarmsLimit).leniently().forAllHosts(),
		on(post, "/v1/node/log", node, "reportWhatProgramsOnTheHostLogged", s.ingestLog).
			audited("report what programs on the host logged").maxBody(hostAlarmsLimit).leniently().forAllHosts(),
		on(get, "/v1/alarm-kinds", reader, "listKindsOfAlarm", s.alarmKinds),
		on(get, "/v1/events", reader, "listEventsAndTheAuditRecordNewestFirst", s.events).
			reads("before", "since", "host", "entity", "match", "limit", "max").watched("event"),
		on(post, "/v1/events", operator, "writeToTheEventLog", submit(faults.Note)).
			audited("write to the event log").anySession(),
	}
}

func (s *Server) ingestConditions(c *call, in *api.HostAlarms) (nothing, error) {
	return nothing{}, s.config.Faults.Ingest(c.ctx, c.caller.ID, in)
}

func (s *Server) ingestLog(c *call, in *api.HostLog) (nothing, error) {
	return nothing{}, s.config.Faults.IngestLog(c.ctx, c.caller.ID, in)
}

// alarms lists the alarms that need attention, or with ?all=true every stored alarm.
func (s *Server) alarms(c *call, in *nothing) (*api.List[*api.Alarm], error) {
	query := c.request.URL.Query()
	list := fault.List{
		Entity: query.Get("entity"), State: api.State(query.Get("state")),
		Severity: api.Severity(query.Get("severity")), Prefix: query.Get("prefix"),
		Holds: catalogue.Hold(query.Get("holds")),
	}
	switch all := query.Get("all"); all {
	case "", "false":
	case "true":
		list.All = true
	default:
		return nil, api.Invalid.Errorf("cannot list: all is %q, not true or false", all)
	}
	if list.Severity != "" && list.Severity.Rank() == 0 {
		return nil, api.Invalid.Errorf("cannot list: severity %q is not warning, minor, major or critical",
			list.Severity)
	}
	if !slices.Contains([]api.State{"", api.Pending, api.Active, api.Cleared}, list.State) {
		const states = "pending, standing or ended" // frozen: JSON values
		return nil, api.Invalid.Errorf("cannot list: state %q is not %s", list.State, states)
	}
	if list.Holds.Rank() < 0 {
		return nil, api.Invalid.Errorf("cannot list: holds is %q, not last, host, updates or all", list.Holds)
	}
	out, err := page[api.Alarm](s, list)(c, in)
	if err != nil {
		return nil, err
	}
	return out, s.appendUnstored(c, list, out)
}

// events lists the event log, newest first. A client passes the next value of a page as ?before.
func (s *Server) events(c *call, in *nothing) (*api.List[*api.Entry], error) {
	query := c.request.URL.Query()
	since, err := sinceOf(c)
	if err != nil {
		return nil, err
	}
	history := fault.History{Entity: query.Get("entity"), Since: since, Fill: query.Get("max") != ""}
	if host := query.Get("host"); host != "" {
		if history.Entity != "" {
			return nil, api.Invalid.Errorf("cannot list: want a host or an entity, not both")
		}
		history.Entity = "host/" + host
	}
	filter, err := api.ParseFilter(query.Get("match"), s.config.Now(), api.EntryKeys)
	if err != nil {
		return nil, err
	}
	history.Filter = filter
	if filter.Since.After(history.Since) {
		history.Since = filter.Since
	}
	return pageFrom[api.Entry](s, "before", history)(c, in)
}

// alarmOverview counts all alarms and lists one page of them, for the console.
func (s *Server) alarmOverview(c *call, _ *nothing) (*api.Overview, error) {
	query := c.request.URL.Query()
	filter, err := api.ParseFilter(query.Get("match"), s.config.Now(), api.AlarmKeys)
	if err != nil {
		return nil, err
	}
	show := query.Get("show")
	if !slices.Contains([]string{api.ShowActive, api.ShowShelved, api.ShowCleared, api.ShowAll}, show) {
		return nil, api.Invalid.Errorf("cannot list: show is %q, not shelved, ended or all", show)
	}
	from := 0
	limit := 100
	for name, value := range map[string]*int{"from": &from, "limit": &limit} {
		if text := query.Get(name); text != "" {
			*value, err = strconv.Atoi(text)
			if err != nil || *value < 0 || name == "limit" && *value > pageLimit {
				return nil, api.Invalid.Errorf("cannot list: %s is %q, not a number in the allowed range", name, text)
			}
		}
	}
	var out *api.Overview
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		outline := fault.ReadOutline(tx)
		outline.Alarms = s.withUnstored(tx, fault.List{All: true}, outline.Alarms)
		out = outline.Summarize(show, filter, from, limit, s.config.Now())
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}

// alarmKinds lists the catalog with the site's overrides applied.
func (s *Server) alarmKinds(c *call, _ *nothing) (*api.List[catalogue.Kind], error) {
	config, err := s.config.Configs.ShowSite(c.ctx, 0)
	if api.NotFound.In(err) { // the site has no controller yet
		config = &spec.SiteConfig{}
		err = nil
	}
	if err != nil {
		return nil, err
	}
	out := &api.List[catalogue.Kind]{Items: catalogue.All()}
	for i, kind := range out.Items {
		out.Items[i], _ = catalogue.Of(config.Alarms, kind.ID)
	}
	return out, nil
}

func (s *Server) alarm(c *call, _ *nothing) (a *api.Alarm, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		a, err = s.findAlarm(tx, c.path("alarm"))
		return err
	})
	return a, err
}
