package console

import (
	"cmp"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const (
	backupSetupPage = "/backups/setup"
	kitPage         = "/backups/kit"
	kitCall         = "/v1/backups/kit"
)

func backupSetupRoute() route {
	return route{
		section: "Site", title: "Set up backups", verb: "roost backup setup LOCATION", call: "/v1/backups/setup",
		method: http.MethodPost,
	}
}

// backupEquivalents returns the commands and calls of the handlers of [Console.handleBackups].
func backupEquivalents() []Equivalent {
	return []Equivalent{
		{"/backups/download", "roost site backup FILE", "GET " + backupCall},
		{backupSetupPage, backupSetupRoute().verb, "POST " + backupSetupRoute().call},
		{kitPage, "roost backup kit", "POST " + kitCall},
		backupDownloadEquivalent(),
	}
}

func (c *Console) handleBackups() {
	c.mux.HandleFunc("POST /backups/download", c.downloadBackup)
	c.handlePage(backupSetupPage, http.HandlerFunc(c.setUpBackups))
	c.mux.HandleFunc("POST "+backupSetupPage, c.setUpBackups)
	c.mux.HandleFunc("GET "+backupFilesRoute().path+"/download", c.downloadBackupFile)
	c.mux.HandleFunc("POST "+kitPage, c.downloadKit)
	c.mux.HandleFunc("GET "+kitPage, c.downloadKit) // for the header Refresh; other sites send no cookie
}

// backupSetup is the data of the form, or of its result.
type backupSetup struct {
	Kind    string   // kind of the location: smb, s3 or directory
	Inputs  []input  // fields for that kind
	Present []string // places of the site's targets
	Replace bool     // the user allows another location

	Problem *api.Problem
	Result  *api.BackupTargets
}

// Kinds returns the kinds of locations.
func (*backupSetup) Kinds() []option {
	return []option{{"smb", "SMB share"}, {"s3", "S3 bucket"}, {"directory", "Directory"}}
}

// newBackupSetup returns the form for a kind of location, by default for the present one, whose values it then has.
func newBackupSetup(have *spec.BackupTarget, kind string) *backupSetup {
	f := &backupSetup{Kind: kind, Present: have.Abandoned(&spec.BackupTarget{})}
	at := cmp.Or(have.Location(), &spec.BackupTarget{})
	switch {
	case slices.ContainsFunc(f.Kinds(), func(o option) bool { return o.Value == kind }):
	case at.S3 != nil:
		f.Kind = "s3"
	case at.Directory != "":
		f.Kind = "directory"
	default:
		f.Kind = "smb"
	}
	const (
		own    = "Give each site one of its own. The backups go to the folders site and data below it."
		secret = "It is never shown. If it is empty, the site keeps the one that it has for this account."
	)
	share := cmp.Or(at.SMB, &spec.SMBShare{})
	bucket := cmp.Or(at.S3, &spec.S3Bucket{})
	lockDays := ""
	if have != nil && have.Data != nil && have.Data.LockDays > 0 {
		lockDays = strconv.Itoa(have.Data.LockDays)
	}
	f.Inputs = map[string][]input{
		"smb": {
			{Name: "server", Label: "Server", Hint: "As HOST[:PORT].", Example: "nas.example", Value: share.Server},
			{Name: "share", Label: "Share", Example: "backups", Value: share.Share},
			{Name: "path", Label: "Directory", Hint: own, Example: "sites/harbour", Value: share.Path},
			{
				Name: "username", Label: "User name", Value: share.Username,
				Hint: "The account must be allowed to list, read, write, rename and delete there.",
			},
			{Name: "password", Label: "Password", Hint: secret, Secret: true},
			{Name: "domain", Label: "Domain, if any", Value: share.Domain},
		},
		"s3": {
			{Name: "endpoint", Label: "Endpoint", Example: "https://s3.example", Value: bucket.Endpoint},
			{Name: "region", Label: "Region", Hint: "The default is us-east-1.", Value: bucket.Region},
			{Name: "bucket", Label: "Bucket", Example: "backups", Value: bucket.Bucket},
			{Name: "prefix", Label: "Prefix", Hint: own, Example: "sites/harbour", Value: bucket.Prefix},
			{
				Name: "accessKey", Label: "Access key", Value: bucket.AccessKey,
				Hint: "It must be allowed to list, read, write and delete there.",
			},
			{Name: "password", Label: "Secret key", Hint: secret, Secret: true},
			{
				Name: "lockDays", Label: "Days of Object Lock, if the bucket has it", Example: "30", Value: lockDays,
				Hint: "An intruder then cannot destroy the backups of these days. Nobody can delete a locked object, " +
					"not even you, for up to a quarter longer.",
			},
			{Name: "authority", Label: "CA certificate, as PEM, if it is not public", Rows: 4, Value: bucket.Authority},
		},
		"directory": {{
			Name: "directory", Label: "Directory on the controllers", Value: at.Directory,
			Hint:    "Their image must mount another disk or a network file system there.",
			Example: "/var/lib/roost/control/offsite",
		}},
	}[f.Kind]
	return f
}

// enteredLocation returns the location in the submitted form.
func enteredLocation(p *page, kind string) spec.BackupTarget {
	text := func(field string) string { return strings.TrimSpace(p.Entered(field)) }
	switch kind {
	case "smb":
		return spec.BackupTarget{SMB: &spec.SMBShare{
			Server: text("server"), Share: text("share"), Path: strings.Trim(text("path"), "/"),
			Username: text("username"), Domain: text("domain"), Password: p.Entered("password"),
		}}
	case "s3":
		return spec.BackupTarget{S3: &spec.S3Bucket{
			Endpoint: text("endpoint"), Region: text("region"), Bucket: text("bucket"),
			Prefix: strings.Trim(text("prefix"), "/"), AccessKey: text("accessKey"), Password: p.Entered("password"),
			Authority: strings.ReplaceAll(text("authority"), "\r\n", "\n"),
		}}
	}
	return spec.BackupTarget{Directory: strings.TrimSuffix(text("directory"), "/")}
}

// setUpBackups shows the form, and handles it. The page with its result starts the download of the recovery kit.
func (c *Console) setUpBackups(w http.ResponseWriter, r *http.Request) {
	who := c.requireSession(w, r)
	if who == nil {
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
	p := c.page(r, who, backupSetupRoute())
	config, err := p.Config()
	if err = cmp.Or(p.permitted("admin", nil), err); err != nil {
		c.fail(w, r, who, err)
		return
	}
	f := newBackupSetup(config.Backup, p.Query("kind"))
	status := http.StatusOK
	if r.Method == http.MethodPost {
		f.submit(p)
	}
	if f.Problem != nil {
		status = max(f.Problem.Status, http.StatusBadRequest)
	} else if f.Result != nil {
		w.Header().Set("Refresh", "0; url="+kitPage)
	}
	c.write(w, r, status, p.with(f), "backupsetup.html")
}

// submit sends the entered values to the site, and keeps them in the form.
func (f *backupSetup) submit(p *page) {
	f.Replace = p.Entered("replace") != ""
	in := api.BackupSetup{Location: enteredLocation(p, f.Kind), Replace: f.Replace}
	result := &api.BackupTargets{}
	days, err := strconv.Atoi(cmp.Or(strings.TrimSpace(p.Entered("lockDays")), "0"))
	if f.Kind == "s3" {
		in.LockDays = &days
	}
	if err != nil {
		err = api.Invalid.Errorf("cannot lock the backups: want a number of days, such as 30")
	} else {
		err = p.console.config.API.Call(p.ctx, p.session, p.route.method, p.route.call, in, result)
	}
	if err != nil {
		f.Problem = p.problem(err)
	} else {
		f.Result = result
	}
	p.readInputs(f.Inputs)
}

// downloadKit sends a new recovery kit.
func (c *Console) downloadKit(w http.ResponseWriter, r *http.Request) {
	who := c.requireSessionForRepeatable(w, r)
	if who == nil {
		return
	}
	var kit api.RecoveryKit
	if err := c.config.API.Call(r.Context(), who, http.MethodPost, kitCall, nil, &kit); err != nil {
		c.fail(w, r, who, err)
		return
	}
	attachment := mime.FormatMediaType("attachment", map[string]string{"filename": kit.Site + ".kit"})
	w.Header().Set("Content-Disposition", attachment)
	w.Header().Set("Content-Type", "application/octet-stream")
	io.WriteString(w, kit.File) // fails only if the browser has disconnected
}

// summarizeBackupTargets returns the lines of the setting backup.
func summarizeBackupTargets(b *spec.BackupTarget) []string {
	own := "The site's own backups: only on the controllers, and lost with them"
	data := "VMs, volumes, files and buckets: no backups"
	if b != nil && !b.OnlyReads() {
		own = "The site's own backups: sent to " + b.String()
	}
	if b != nil && b.Data != nil && b.Data.ReadOnly {
		data = "VMs, volumes, files and buckets: only restored, from " + b.Data.Target().String()
	} else if b != nil && b.Data != nil {
		data = "VMs, volumes, files and buckets: sent to " + b.Data.Target().String()
	}
	return []string{own, data}
}
