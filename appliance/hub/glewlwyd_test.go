package hub_test

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api/certificate"
	"roost/appliance/linux/linuxtest"
	"roost/test/scenario"
)

// glewlwyd is Debian's OpenID provider of that name, behind a web server as in Debian's setup. Its address is not the
// hub's, so that browsers treat the two as different sites.
type glewlwyd struct {
	*httptest.Server
	t      *testing.T
	admin  *http.Client
	secret string // of the client roost-hub, and the password of all users
}

const glewlwydConfig = `port=%[1]s
bind_address="127.0.0.1"
external_url=%[2]q
login_url="login.html"
api_prefix="api"
log_mode="console"
log_level="WARNING"
cookie_secure=1
admin_scope="g_admin"
profile_scope="g_profile"
user_module_path="%[3]s/user"
client_module_path="%[3]s/client"
user_auth_scheme_module_path="%[3]s/scheme"
plugin_module_path="%[3]s/plugin"
database={type="sqlite3"; path=%[4]q;}
`

func startGlewlwyd(t *testing.T, callback string) *glewlwyd {
	root := scenario.Programs(t, "glewlwyd")
	dir := t.TempDir()
	address := linuxtest.Port(t)
	schema, err := os.ReadFile(filepath.Join(root, "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"))
	check(t, err)
	db := must(sql.Open("sqlite", filepath.Join(dir, "db")))
	must(db.Exec("PRAGMA synchronous=OFF;" + string(schema)))
	check(t, db.Close())

	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(filepath.Join(root, "usr/share/glewlwyd/webapp"))))
	mux.Handle("/config.json", http.FileServer(http.Dir(filepath.Join(root, "usr/share/glewlwyd/templates"))))
	for _, path := range []string{"/api/", "/config", "/config/"} {
		mux.Handle(path, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}))
	}
	g := &glewlwyd{Server: httptest.NewUnstartedServer(mux), t: t, secret: rand.Text()}
	g.Listener.Close()
	g.Listener = must(net.Listen("tcp", "127.0.0.2:0"))
	g.StartTLS()
	t.Cleanup(g.Close)
	g.Client().Transport.(*http.Transport).TLSClientConfig.ServerName = g.Certificate().DNSNames[0]
	g.admin = &http.Client{Transport: g.Client().Transport, Jar: must(cookiejar.New(nil))}

	_, port, _ := strings.Cut(address, ":")
	config := fmt.Appendf(nil, glewlwydConfig, port, g.URL, filepath.Join(root, "usr/lib/glewlwyd"), dir+"/db")
	check(t, os.WriteFile(filepath.Join(dir, "config"), config, 0o600))
	server := exec.CommandContext(t.Context(), filepath.Join(root, "usr/bin/glewlwyd"), "-c", dir+"/config")
	server.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(must(filepath.Glob(root+"/usr/lib/*-linux-gnu")), ":")}
	server.Stdout = t.Output()
	server.Stderr = t.Output()
	check(t, server.Start())
	t.Cleanup(func() { server.Wait() }) // the end of the test has killed it
	await(t, "issuer", func() (any, bool) {
		conn, err := net.Dial("tcp", address)
		return err, err == nil && conn.Close() == nil
	})
	g.configure(callback)
	return g
}

type object = map[string]any

func (g *glewlwyd) call(method, path string, in object) {
	g.t.Helper()
	request := must(http.NewRequest(method, g.URL+"/api"+path, bytes.NewReader(must(json.Marshal(in)))))
	request.Header.Set("Content-Type", "application/json")
	response := must(g.admin.Do(request))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		g.t.Fatalf("%s %s: %s %s", method, path, response.Status, must(io.ReadAll(response.Body)))
	}
}

// configure registers the hub as a confidential client that must use PKCE. Users get the claim groups only with the
// scope of that name.
func (g *glewlwyd) configure(callback string) {
	g.call("POST", "/auth/", object{"username": "admin", "password": "password"}) // as the schema has created it
	g.call("PUT", "/mod/user/database", object{
		"module": "database", "name": "database", "display_name": "Users", "order_rank": 0, "readonly": false,
		"parameters": object{
			"use-glewlwyd-connection": true, "pbkdf2-iterations": 1000,
			"data-format": object{"groups": object{"multiple": true, "read": true, "write": true}},
		},
	})
	g.call("PUT", "/mod/user/database/reset", object{})
	key := must(certificate.NewKey())
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	claim := func(name, property string) object {
		return object{"name": name, "user-property": property, "type": "string", "scope": []string{"groups"}}
	}
	g.call("POST", "/mod/plugin/", object{"module": "oidc", "name": "oidc", "display_name": "ID", "parameters": object{
		"iss": g.issuer(), "jwt-type": "ecdsa", "jwt-key-size": "256", "jwks-show": true,
		"key":  encode("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(key))),
		"cert": encode("PUBLIC KEY", must(x509.MarshalPKIXPublicKey(key.Public()))),

		"auth-type-code-enabled": true, "pkce-allowed": true, "pkce-required": true,
		"claims": []object{claim("groups", "groups"), claim("preferred_username", "username")},
	}})
	g.call("POST", "/scope/", object{
		"name": "groups", "display_name": "Groups", "description": "Name and groups", "password_required": true,
		"scheme": object{},
	})
	g.call("POST", "/client/", object{
		"client_id": "roost-hub", "name": "Roost hub", "enabled": true, "confidential": true, "client_secret": g.secret,
		"redirect_uri": []string{callback}, "authorization_type": []string{"code"}, "scope": []string{},
		"token_endpoint_auth_method": []string{"client_secret_basic"},
	})
}

func (g *glewlwyd) issuer() string { return g.URL + "/api/oidc" }

func (g *glewlwyd) addUser(name string, groups ...string) {
	user := object{"username": name, "password": g.secret, "enabled": true, "scope": []string{"openid", "groups"}}
	if len(groups) > 0 {
		user["groups"] = groups
	}
	g.call("POST", "/user/", user)
}
