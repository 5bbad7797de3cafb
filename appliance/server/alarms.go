package server

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// hostAlarmsLimit is in bytes. A host sends a megabyte at once, which JSON can make larger.
const hostAlarmsLimit = 8 << 20

func (s *Server) alarmRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	faults := s.config.Faults
	return []route{
		on(get, "/v1/alarms", reader, "list alarms", s.alarms).
			reads("all", "severity", "entity", "state", "after", "limit").watched("alarm"),
		on(get, "/v1/alarm-overview", reader, "sum up alarms, and list the most severe first", s.alarmOverview).
			reads("match", "show", "from", "limit").watched("alarm"),
		on(post, "/v1/alarms", operator, "raise alarm", submit(faults.Raise)),
		on(get, "/v1/alarms/{alarm}", reader, "show alarm", s.alarm),
		on(post, "/v1/alarms/{alarm}/acknowledge", operator, "acknowledge alarm", change("alarm", faults.Acknowledge)),
		on(post, "/v1/alarms/{alarm}/shelve", operator, "shelve alarm", change("alarm", faults.Shelve)),
		on(post, "/v1/alarms/{alarm}/unshelve", operator, "unshelve alarm", act("alarm", faults.Unshelve)),
		on(post, "/v1/alarms/{alarm}/clear", operator, "clear alarm that an operator raised",
			act("alarm", faults.Clear)),
		on(post, "/v1/node/alarms", node,
			"report what the host finds wrong", func(c *call, in *api.HostAlarms) (nothing, error) {
				return nothing{}, faults.Hear(c.ctx, c.caller.ID, in)
			}).atMost(hostAlarmsLimit).leniently(),
		on(post, "/v1/node/log", node,
			"report what programs on the host logged", func(c *call, in *api.HostLog) (nothing, error) {
				return nothing{}, faults.HearLog(c.ctx, c.caller.ID, in)
			}).atMost(hostAlarmsLimit).leniently(),
		on(get, "/v1/alarm-kinds", reader, "list kinds of alarm", s.alarmKinds),
		on(get, "/v1/events", reader, "list events and the audit record, newest first", s.events).
			reads("before", "since", "host", "entity", "match", "limit").watched("event"),
		on(post, "/v1/events", operator, "write to the event log", submit(faults.Note)),
	}
}

// alarms lists what needs attention, and with ?all=true whatever is known.
func (s *Server) alarms(c *call, in *nothing) (*api.List[*api.Alarm], error) {
	query := c.request.URL.Query()
	list := fault.List{
		Entity: query.Get("entity"), State: api.State(query.Get("state")),
		Severity: api.Severity(query.Get("severity")),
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
	if !slices.Contains([]api.State{"", api.Pending, api.Standing, api.Ended}, list.State) {
		return nil, api.Invalid.Errorf("cannot list: state %q is not pending, standing or ended", list.State)
	}
	out, err := page[api.Alarm](s, list)(c, in)
	if err != nil {
		return nil, err
	}
	return out, s.unstored(c, list, out)
}

// events lists what happened, the newest first. Who reads on gives the id that was next as ?before.
func (s *Server) events(c *call, in *nothing) (*api.List[*api.Entry], error) {
	query := c.request.URL.Query()
	history := fault.History{Entity: query.Get("entity")}
	if host := query.Get("host"); host != "" {
		if history.Entity != "" {
			return nil, api.Invalid.Errorf("cannot list: want a host or an entity, not both")
		}
		history.Entity = "host/" + host
	}
	if since := query.Get("since"); since != "" {
		var err error
		if history.Since, err = time.Parse(time.RFC3339, since); err != nil {
			return nil, api.Invalid.Errorf("cannot list: since is %q, not a time such as 2026-12-20T10:00:00Z", since)
		}
	}
	filter, err := api.ParseFilter(query.Get("match"), s.config.Now(), api.EntryKeys)
	if err != nil {
		return nil, err
	}
	if history.Filter = filter; filter.Since.After(history.Since) {
		history.Since = filter.Since
	}
	return pageFrom[api.Entry](s, "before", history)(c, in)
}

// alarmOverview is for people who look at the site: it counts all alarms, and lists those of one page.
func (s *Server) alarmOverview(c *call, _ *nothing) (*api.Overview, error) {
	query := c.request.URL.Query()
	filter, err := api.ParseFilter(query.Get("match"), s.config.Now(), api.AlarmKeys)
	if err != nil {
		return nil, err
	}
	show := query.Get("show")
	if !slices.Contains([]string{api.ShowStanding, api.ShowShelved, api.ShowEnded, api.ShowAll}, show) {
		return nil, api.Invalid.Errorf("cannot list: show is %q, not shelved, ended or all", show)
	}
	from, limit := 0, 100
	for name, value := range map[string]*int{"from": &from, "limit": &limit} {
		if text := query.Get(name); text != "" {
			if *value, err = strconv.Atoi(text); err != nil || *value < 0 || name == "limit" && *value > pageLimit {
				return nil, api.Invalid.Errorf("cannot list: %s is %q, not a number that fits", name, text)
			}
		}
	}
	all, everything := &api.List[*api.Alarm]{}, fault.List{All: true}
	complete := func(*api.Overview) {}
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		if filter.Empty() {
			all.Items, complete = fault.Outline(tx)
		} else { // it looks at names and texts
			all.Items, _ = everything.Page(tx, "", 0)
		}
		all.Revision = tx.Revision()
		return nil
	})
	if err == nil {
		err = s.unstored(c, everything, all)
	}
	if err != nil {
		return nil, err
	}
	out := api.Oversee(all.Items, show, filter, from, limit, s.config.Now())
	complete(out)
	out.Revision = all.Revision
	return out, nil
}

// alarmKinds lists the catalogue as the site judges it.
func (s *Server) alarmKinds(c *call, _ *nothing) (*api.List[catalogue.Kind], error) {
	config, err := s.config.Configs.ShowSite(c.ctx, 0)
	if api.NotFound.In(err) { // it has no controller yet
		config, err = &spec.SiteConfig{}, nil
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
