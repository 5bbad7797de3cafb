package console

import (
	"cmp"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

const filesPerPage = 200

func backupFilesRoute() route {
	return route{
		path: dataBackupsPage + "/{backup}/files", title: "Files of a backup", template: "backupfiles",
		verb: "roost backup files {backup}", call: dataBackupsCall + "/{backup}/files",
	}
}

func backupDownloadEquivalent() Equivalent {
	return Equivalent{
		backupFilesRoute().path + "/download", "roost backup get {backup} PATH",
		"GET " + dataBackupsCall + "/{backup}/content",
	}
}

// backupDirectory is the data of the page. It has no panel, which would audit a listing for each reload.
type backupDirectory struct {
	Backup  backupView
	Parents []backupFile // from the root to the directory itself
	Files   []backupFile
	Next    string // URL of the next page, or empty
}

// backupFile is an entry with its URLs. Those are empty for what cannot be opened or downloaded.
type backupFile struct {
	api.BackupFile
	Open, Download string
}

// Here returns the directory itself.
func (d *backupDirectory) Here() backupFile { return d.Parents[len(d.Parents)-1] }

// view returns the view of an entry in a directory, whose path ends with a slash.
func (d *backupDirectory) view(dir string, f api.BackupFile) backupFile {
	page := d.Backup.Actions() + "/files"
	out := backupFile{BackupFile: f}
	out.Name, _ = printable(f.Name, maxLogMessage)
	switch f.Type {
	case api.FileDirectory:
		query := "?path=" + url.QueryEscape(dir+f.Name+"/")
		out.Open = page + query
		out.Download = page + "/download" + query
	case api.FileRegular:
		out.Download = page + "/download?path=" + url.QueryEscape(dir+f.Name)
	}
	return out
}

func (p *page) loadBackupFiles() error {
	if !p.May("admin") {
		return api.Denied.Errorf("cannot show the files: this needs the role admin; yours is %s", p.session.Role)
	}
	if web.IsRefresh(p.request) {
		return nil
	}
	b, err := p.DataBackup()
	if err != nil {
		return err
	}
	dir := "/" + strings.TrimPrefix(p.Query("path"), "/")
	if !strings.HasSuffix(dir, "/") {
		dir += "/"
	}
	query := url.Values{"path": {dir}, "after": {p.Query("after")}, "limit": {strconv.Itoa(filesPerPage)}}
	var list api.BackupFiles
	if err := p.callTarget(http.MethodGet, p.fill(p.route.call, escape)+"?"+query.Encode(), nil, &list); err != nil {
		return err
	}
	d := &backupDirectory{Backup: b}
	parent := ""
	for name := range strings.SplitSeq(strings.TrimSuffix(dir, "/"), "/") {
		d.Parents = append(d.Parents, d.view(parent, api.BackupFile{Name: name, Type: api.FileDirectory}))
		parent += name + "/"
	}
	d.Parents[0].Name = b.ItemName()
	for _, f := range list.Items {
		d.Files = append(d.Files, d.view(dir, f))
	}
	if list.Next != "" {
		d.Next = p.urlWith("after", list.Next)
	}
	p.Data = d
	return nil
}

// downloadBackupFile sends a file, or a directory as a tar archive.
func (c *Console) downloadBackupFile(w http.ResponseWriter, r *http.Request) {
	who := c.requireSessionForRepeatable(w, r)
	if who == nil {
		return
	}
	p := c.page(r, who, route{})
	at := p.Query("path")
	isFile := !strings.HasSuffix(at, "/") && at != ""
	name := cmp.Or(strings.Trim(path.Base(at), "/."), "files") + ".tar"
	if isFile {
		name = path.Base(at)
	}
	query := url.Values{"path": {at}, "raw": {strconv.FormatBool(isFile)}}
	call := p.pathFor(dataBackupsCall+"/%s/content", "backup") + "?" + query.Encode()
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	if err := c.config.API.Stream(r.Context(), who, http.MethodGet, call, nil, w); err != nil {
		w.Header().Del("Content-Disposition")
		c.fail(w, r, who, err)
	} else if w.Header().Get(http.TrailerPrefix+api.ContentErrorTrailer) != "" {
		panic(http.ErrAbortHandler) // the browser then marks the download as failed
	}
}
