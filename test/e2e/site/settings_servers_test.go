package site

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"roost/appliance/lab"
	"roost/test/e2e"
	"roost/test/scenario"
)

const (
	outsideAddress = "198.51.100.1" // on the loopback interface of the lab's namespace
	proxyPassword  = "correct-horse"
)

// servers are the surroundings of a site, in the lab's namespace: tinyproxy, rsyslog, and an HTTPS server.
type servers struct {
	*site
	authority  string
	requests   sync.Map // by "HOST FIRST-PATH-ELEMENT": whether the last such request came from the proxy
	stopSyslog func()
}

func (s *servers) start(ctx context.Context) error {
	cert := s.Path("server.crt")
	key := s.Path("server.key")
	if err := e2e.Tool(ctx, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=servers",
		"-addext", "subjectAltName=IP:"+outsideAddress+",IP:"+lab.Gateway, "-keyout", key, "-out", cert); err != nil {
		return err
	}
	text, err := os.ReadFile(cert)
	s.authority = string(text)
	if err != nil {
		return err
	}
	if err := s.Run(exec.CommandContext(ctx, "ip", "address", "add", outsideAddress, "dev", "lo")); err != nil {
		return err
	}
	var listener net.Listener
	if err := s.Lab.Do(func() (err error) { listener, err = net.Listen("tcp", ":443"); return err }); err != nil {
		return err
	}
	server := &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}
	go server.ServeTLS(listener, cert, key)
	s.T.Cleanup(func() { server.Close() })
	config := "Port 3128\nTimeout 600\nLogLevel Error\nBasicAuth roost " + proxyPassword + "\n"
	if _, err := s.daemon(config, "usr/bin/tinyproxy", "-d", "-c"); err != nil {
		return err
	}
	return s.startSyslog()
}

// ServeHTTP acts as a webhook, a bucket and an empty registry.
func (s *servers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	first := strings.Split(r.URL.Path, "/")[1]
	s.requests.Store(r.Host+" "+first, strings.HasPrefix(r.RemoteAddr, outsideAddress+":"))
	w.Header().Set("ETag", `"stored"`)
	if first == "v2" {
		http.NotFound(w, r)
	}
}

func (s *servers) requested(host, path string, proxied bool) error {
	if got, _ := s.requests.Load(host + " " + path); got != proxied {
		return fmt.Errorf("request for %s/%s through the proxy: %v, want %v", host, path, got, proxied)
	}
	return nil
}

func (s *servers) startSyslog() (err error) {
	config := strings.ReplaceAll(`
global(defaultNetstreamDriverCAFile="DIR/server.crt" defaultNetstreamDriverCertFile="DIR/server.crt"
  defaultNetstreamDriverKeyFile="DIR/server.key" net.enableDNS="off")
module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="anon")
input(type="imtcp" port="6514")
template(name="fields" type="string" string="%hostname% %pri-text% %app-name% %msg%\n")
action(type="omfile" file="DIR/syslog" template="fields")
`, "DIR", s.Path())
	s.stopSyslog, err = s.daemon(config, "usr/sbin/rsyslogd", "-n", "-iNONE", "-f")
	return err
}

// daemon starts an unpacked program, with the file of its configuration as the last argument.
func (s *servers) daemon(config, program string, args ...string) (stop func(), err error) {
	file := s.Path(filepath.Base(program) + ".conf")
	root := scenario.Programs(s.T, "servers")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.Command(filepath.Join(root, program), append(args, file)...)
	libraries := root + "/usr/lib/x86_64-linux-gnu"
	cmd.Env = []string{"LD_LIBRARY_PATH=" + libraries, "RSYSLOG_MODDIR=" + libraries + "/rsyslog"}
	cmd.Stdout = s.Out
	cmd.Stderr = s.Out
	if err := s.Lab.Start(cmd); err != nil {
		return nil, err
	}
	stop = sync.OnceFunc(func() { cmd.Process.Kill(); cmd.Wait() })
	s.T.Cleanup(stop)
	return stop, nil
}

// logged counts the occurrences of a text in rsyslog's file.
func (s *servers) logged(text string) int {
	all, _ := os.ReadFile(s.Path("syslog"))
	return strings.Count(string(all), text)
}
