package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const siteConfig = "/v1/site/config"

// SiteConfig returns what the hosts of the site have in common: as it is, or, by its revision, as it was.
func (c *Client) SiteConfig(ctx context.Context, revision int64) (*spec.SiteConfig, error) {
	path := siteConfig
	if revision != 0 {
		path = revisionPath(revision)
	}
	out := &spec.SiteConfig{}
	_, err := c.call(ctx, http.MethodGet, path, nil, out)
	return out, err
}

// SiteRevisions returns the revisions of the site's configuration that are kept, the newest first.
func (c *Client) SiteRevisions(ctx context.Context) ([]spec.SiteRevision, error) {
	items, _, err := list[spec.SiteRevision](ctx, c, siteConfig+"/revisions")
	return items, err
}

// PlanSite tells what another configuration of the site would change.
func (c *Client) PlanSite(ctx context.Context, want *spec.SiteConfig) (*api.ConfigPlan, error) {
	out := &api.ConfigPlan{}
	_, err := c.call(ctx, http.MethodPost, siteConfig+"/plan", want, out)
	return out, err
}

// PlanRestoreSite tells what an earlier configuration of the site would change.
func (c *Client) PlanRestoreSite(ctx context.Context, revision int64) (*api.ConfigPlan, error) {
	out := &api.ConfigPlan{}
	_, err := c.call(ctx, http.MethodPost, revisionPath(revision)+"/plan", struct{}{}, out)
	return out, err
}

// ConfigureSite wants another configuration of the site: one that [Client.SiteConfig] returned, with changes.
func (c *Client) ConfigureSite(ctx context.Context, want *spec.SiteConfig) (*spec.SiteConfig, error) {
	out := &spec.SiteConfig{}
	_, err := c.call(ctx, http.MethodPut, siteConfig, want, out)
	return out, err
}

// RestoreSite gives the site an earlier configuration again.
func (c *Client) RestoreSite(ctx context.Context, revision int64) (*spec.SiteConfig, error) {
	out := &spec.SiteConfig{}
	_, err := c.call(ctx, http.MethodPost, revisionPath(revision)+"/restore", struct{}{}, out)
	return out, err
}

// FollowSite has a host give up its own values of some fields for those of its site.
func (c *Client) FollowSite(ctx context.Context, host string, fields []string) (*spec.Config, error) {
	out := &spec.Config{}
	path := "/v1/hosts/" + url.PathEscape(host) + "/config/follow"
	_, err := c.call(ctx, http.MethodPost, path, api.FollowRequest{Fields: fields}, out)
	return out, err
}

// PlanConfig returns what [Client.Configure] would change.
func (c *Client) PlanConfig(ctx context.Context, host string, want *spec.Config) (*api.ConfigPlan, error) {
	out := &api.ConfigPlan{}
	_, err := c.call(ctx, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/config/plan", want, out)
	return out, err
}

// PlanFollowSite returns what [Client.FollowSite] would change.
func (c *Client) PlanFollowSite(ctx context.Context, host string, fields []string) (*api.ConfigPlan, error) {
	out := &api.ConfigPlan{}
	path := "/v1/hosts/" + url.PathEscape(host) + "/config/follow/plan"
	_, err := c.call(ctx, http.MethodPost, path, api.FollowRequest{Fields: fields}, out)
	return out, err
}

func revisionPath(revision int64) string { return fmt.Sprintf("%s/revisions/%d", siteConfig, revision) }
