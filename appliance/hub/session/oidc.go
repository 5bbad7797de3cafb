package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
)

// Limits of the texts from an issuer, in bytes.
const (
	maxName = 100
	maxText = 500
)

// OIDC configures sign-in to the hub's pages with OpenID Connect. Such a user can open no site and sign nothing, or a
// stolen hub could, too.
type OIDC struct {
	Issuer       string   `json:"issuer"`
	ClientID     string   `json:"clientID"`
	ClientSecret string   `json:"clientSecret,omitempty"` // empty for a public client
	Scopes       []string `json:"scopes,omitempty"`       // requested in addition to openid
	// Claim of the ID token that Roles match; the default is groups.
	Claim string     `json:"claim,omitempty"`
	Roles []OIDCRole `json:"roles"`

	Client *http.Client `json:"-"` // client for requests to the issuer; nil: the default
}

// OIDCRole gives a role to the users whose claim has a value.
type OIDCRole struct {
	Value     string   `json:"value"`
	Role      string   `json:"role"` // reader or operator
	Groups    []string `json:"groups,omitempty"`
	AllGroups bool     `json:"allGroups,omitempty"`
}

// Validate checks the settings without contacting the issuer.
func (o *OIDC) Validate() error {
	if !strings.HasPrefix(o.Issuer, "https://") || o.ClientID == "" || len(o.Roles) == 0 {
		return errors.New("want an issuer with https://, a clientID and at least one of roles")
	}
	for _, r := range o.Roles {
		if r.Value == "" || r.Role != "reader" && r.Role != "operator" {
			return errors.New("each of roles needs a value, and the role reader or operator; an admin needs a key")
		}
		if r.AllGroups == (len(r.Groups) > 0) {
			return fmt.Errorf("the role for %q needs either groups or allGroups: true", r.Value)
		}
		for _, group := range r.Groups {
			if err := charter.CheckName("group", group); err != nil {
				return err
			}
		}
	}
	return nil
}

// person returns the user with the given claims, or nil. They get the highest role that matches, in the groups of the
// entries with that role.
func (o *OIDC) person(claims map[string]any) *api.Person {
	value := claims[cmp.Or(o.Claim, "groups")]
	values, isList := value.([]any)
	if !isList {
		values = []any{value}
	}
	var out *api.Person
	for _, r := range o.Roles {
		switch {
		case !slices.ContainsFunc(values, func(v any) bool { text, ok := v.(string); return ok && text == r.Value }):
		case out == nil || api.RoleRank(r.Role) > api.RoleRank(out.Role):
			out = &api.Person{Role: r.Role, Groups: r.Groups}
		case r.Role != out.Role:
		case len(out.Groups) == 0 || len(r.Groups) == 0:
			out.Groups = nil
		default:
			out.Groups = slices.Concat(out.Groups, r.Groups)
		}
	}
	if out != nil {
		out.Name = oidcName(claims)
	}
	return out
}

// oidcName returns a user's name. Only the subject is unique and stable (OpenID Connect Core 1.0, section 5.7). It
// follows the last slash.
func oidcName(claims map[string]any) string {
	text := func(name string) string { s, _ := claims[name].(string); return s }
	name := api.Sanitize(cmp.Or(text("preferred_username"), text("email")), maxName)
	return "oidc:" + strings.TrimPrefix(name+"/"+url.PathEscape(text("sub")), "/")
}

const flowCookie = "__Host-roost-hub-flow" // the cookie has the state, the nonce and the PKCE verifier of one sign-in

// Flow is the authorization code flow with PKCE. All its exported fields are required.
type Flow struct {
	OIDC   *OIDC
	HubURL func() string // returns the URL to which the issuer redirects
	// SignIn starts the session of a user whom the issuer has authenticated, and responds.
	SignIn func(http.ResponseWriter, *http.Request, api.Person) error
	// AuditRefusal records that a user has no role.
	AuditRefusal func(r *http.Request, name, detail string) error
	Fail         func(http.ResponseWriter, *http.Request, error) // shows an error
	Log          *slog.Logger

	mu       sync.Mutex     // guards provider
	provider *oidc.Provider // nil until the first sign-in, so that the hub starts without its issuer
}

// Register adds the paths below /oidc to mux.
func (f *Flow) Register(mux *http.ServeMux) {
	for path, step := range map[string]func(context.Context, http.ResponseWriter, *http.Request) error{
		"GET /oidc/login": f.start, "GET /oidc/callback": f.finish,
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			client := cmp.Or(f.OIDC.Client, &http.Client{Timeout: link.Timeout})
			if err := step(oidc.ClientContext(r.Context(), client), w, r); err != nil {
				if _, shown := errors.AsType[*api.Problem](err); !shown {
					f.Log.Warn("cannot sign in with OIDC", "error", err)
					err = api.Denied.Errorf("cannot sign in with the identity provider; the hub's log has the cause")
				}
				f.Fail(w, r, err)
			}
		})
	}
}

func (f *Flow) discover(ctx context.Context) (*oidc.Provider, *oauth2.Config, error) {
	o := f.OIDC
	base := f.HubURL()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.provider == nil {
		provider, err := oidc.NewProvider(ctx, o.Issuer)
		if err != nil {
			return nil, nil, err
		}
		f.provider = provider
	}
	return f.provider, &oauth2.Config{
		ClientID: o.ClientID, ClientSecret: o.ClientSecret, Endpoint: f.provider.Endpoint(),
		RedirectURL: base + "/oidc/callback", Scopes: append([]string{oidc.ScopeOpenID}, o.Scopes...),
	}, nil
}

func (f *Flow) start(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	_, config, err := f.discover(ctx)
	if err != nil {
		return err
	}
	// The cookie must be for the host of the callback. The parameter ends a loop behind a proxy that rewrites Host.
	if base := strings.TrimSuffix(config.RedirectURL, "/callback"); !r.URL.Query().Has("moved") &&
		base != "https://"+r.Host+"/oidc" {
		http.Redirect(w, r, base+"/login?moved", http.StatusFound)
		return nil
	}
	state := rand.Text()
	nonce := rand.Text()
	verifier := oauth2.GenerateVerifier()
	setCookie(w, flowCookie, state+"."+nonce+"."+verifier, 10*time.Minute)
	http.Redirect(w, r, config.AuthCodeURL(state, oidc.Nonce(nonce), oauth2.S256ChallengeOption(verifier)),
		http.StatusFound)
	return nil
}

func (f *Flow) finish(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	var flow []string
	if cookie, err := r.Cookie(flowCookie); err == nil {
		flow = strings.Split(cookie.Value, ".")
	}
	setCookie(w, flowCookie, "", -time.Second)
	if len(flow) != 3 || subtle.ConstantTimeCompare([]byte(flow[0]), []byte(r.FormValue("state"))) != 1 {
		return api.Denied.Errorf("cannot sign in: this browser did not start the sign-in, or took too long; try again")
	}
	if code := r.FormValue("error"); code != "" {
		return api.Denied.Errorf("cannot sign in: the identity provider has refused: %s",
			api.Sanitize(strings.TrimSpace(code+" "+r.FormValue("error_description")), maxText))
	}
	provider, config, err := f.discover(ctx)
	if err != nil {
		return err
	}
	token, err := config.Exchange(ctx, r.FormValue("code"), oauth2.VerifierOption(flow[2]))
	if err != nil {
		return err
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := provider.Verifier(&oidc.Config{ClientID: config.ClientID}).Verify(ctx, raw)
	if err != nil {
		return err
	}
	var claims map[string]any
	if err := id.Claims(&claims); err != nil || id.Nonce != flow[1] {
		return errors.Join(errors.New("the ID token is not for this sign-in"), err)
	}
	if subject, _ := claims["sub"].(string); subject == "" || len(subject) > 255 {
		return errors.New("the ID token has no subject, or one of more than 255 bytes")
	}
	person := f.OIDC.person(claims)
	if person == nil {
		return f.refuse(r, claims)
	}
	return f.SignIn(w, r, *person)
}

// refuse audits the sign-in of a user without a role, with the claim that an admin needs to correct the roles.
func (f *Flow) refuse(r *http.Request, claims map[string]any) error {
	name := oidcName(claims)
	claim := cmp.Or(f.OIDC.Claim, "groups")
	detail := "the ID token has no claim " + claim
	if value, ok := claims[claim]; ok {
		detail = fmt.Sprintf("no role matches the claim %s: %q", claim, value)
	}
	return cmp.Or[error](f.AuditRefusal(r, name, detail), &api.Problem{
		Kind: api.Denied, Detail: "cannot sign in: your account has no role at this hub",
		Hint: "ask the hub's administrator, who finds the cause in the audit log under " + name,
	})
}
