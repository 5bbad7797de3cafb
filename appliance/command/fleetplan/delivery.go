package fleetplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/images/filesystem"
)

// Contradicted returns the IDs of the unfinished campaigns that have other orders than the directory.
func (d *difference) Contradicted() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.campaigns)), func(id string) bool { return !d.campaigns[id] })
}

// AbortsFirst reports whether the plan must be computed again after an abort of the contradicted campaigns. That is so
// if the plan is complete, and starts no campaign that could take their place in one transaction.
func (p *Plan) AbortsFirst() bool {
	return len(p.Contradicted()) > 0 && p.Deferred == nil && (len(p.Orders) == 0 || p.Out != "" || p.oldHub)
}

// Abort ends the campaigns that would deliver what the directory no longer has.
func (p *Plan) Abort(c *cobra.Command, hub *hubclient.Client, w io.Writer) error {
	ids := p.Contradicted()
	if err := p.Print(w, "table"); err != nil {
		return err
	}
	if err := cli.Confirm(c, p.Yes, "Abort campaign "+cli.Printable(display.SomeNames(ids))+"?"); err != nil {
		return err
	}
	var errs []error
	for _, id := range ids {
		if err := steer(c.Context(), hub, id, "abort"); err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprintf(w, "Aborted campaign %s.\n", cli.Printable(id))
	}
	return errors.Join(errs...)
}

// OfferPause is [Plan.Pause] for a failure before the user has confirmed anything.
func (p *Plan) OfferPause(c *cobra.Command, hub *hubclient.Client, cause error) error {
	if len(p.Contradicted()) == 0 {
		return cause
	}
	ids := cli.Printable(display.SomeNames(p.Contradicted()))
	if err := cli.Confirm(c, p.Yes, "The files cannot be applied. Pause campaign "+ids+" instead?"); err != nil {
		return errors.Join(cause, fmt.Errorf("campaign %s has other orders, and was not paused: %w", ids, err))
	}
	return p.Pause(c.Context(), hub, cause)
}

// Pause is for a plan that has failed. It keeps the contradicted campaigns from further sites, because the directory
// may revert a harmful change, but does not end them. It returns the cause, and what has become of each campaign.
func (p *Plan) Pause(ctx context.Context, hub *hubclient.Client, cause error) error {
	if ctx.Err() != nil { // the user has interrupted the command
		return cause
	}
	errs := []error{cause}
	for _, id := range p.Contradicted() {
		err := steer(ctx, hub, id, "pause")
		if err == nil {
			err = fmt.Errorf("campaign %s is now paused, because nothing has replaced it; apply the files again, or "+
				"run roost campaign resume %[1]s", cli.Printable(id))
		} else if api.Conflict.In(err) {
			err = fmt.Errorf("campaign %s was not running, and needed no pause", cli.Printable(id))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// steer pauses or aborts a contradicted campaign.
func steer(ctx context.Context, hub *hubclient.Client, id, verb string) error {
	err := hub.Do(ctx, http.MethodPost, hubclient.CampaignPath(id)+"/"+verb, nil, nil)
	if api.NotFound.In(err) {
		err = errors.New("it also has sites of other groups; ask an operator of all its groups to " + verb + " it")
	}
	if err != nil {
		return fmt.Errorf("cannot %s campaign %s, which still delivers other orders: %w", verb, id, err)
	}
	return nil
}

// Delivering returns the campaigns that already have some of the orders. It fails if one of them does not proceed.
func (p *Plan) Delivering(ctx context.Context, hub *hubclient.Client) (running []api.Campaign, err error) {
	if p.Out != "" {
		return nil, nil
	}
	for _, id := range slices.Sorted(maps.Keys(p.campaigns)) {
		if p.campaigns[id] {
			continue
		}
		campaign, err := hubclient.Get[api.Campaign](ctx, hub, hubclient.CampaignPath(id))
		if err != nil {
			return nil, fmt.Errorf("cannot configure sites: some wait in campaign %s: %w", id, err)
		}
		if campaign.State == api.Paused || campaign.State == api.Stopped {
			return nil, fmt.Errorf("cannot configure sites: campaign %s has these orders, and is %s; continue it with "+
				"%[3]s, or end it with roost campaign abort %[1]s", id, campaign.State, campaign.ResumeCommand())
		}
		running = append(running, campaign)
	}
	return running, nil
}

// Question returns what the user must confirm before the orders are signed.
func (p *Plan) Question() string {
	question := fmt.Sprintf("Sign orders for %d sites", len(p.Orders))
	if names := p.removedApplications(); len(names) > 0 {
		question += ", which remove the application " + strings.Join(names, " and ")
	}
	if ids := p.Contradicted(); len(ids) > 0 {
		question += ", and abort campaign " + display.SomeNames(ids)
	}
	return cli.Printable(question) + "?"
}

// Start signs and uploads the orders, and then replaces the contradicted campaigns with theirs.
func (p *Plan) Start(ctx context.Context, hub *hubclient.Client, start api.UploadStart) (api.UploadResult, error) {
	if p.oldHub {
		return p.startAtOldHub(ctx, hub, start)
	}
	upload := hub.NewUpload()
	for _, o := range p.Orders {
		signed, err := p.sign(hub, o)
		if err == nil {
			err = upload.Add(ctx, signed, o.ifBegun)
		}
		if err != nil {
			return api.UploadResult{}, err
		}
	}
	start.Replaces = p.Contradicted()
	return upload.Start(ctx, start)
}

// Write signs the orders, and writes each to a file.
func (p *Plan) Write(hub *hubclient.Client) (err error) {
	for _, o := range p.Orders {
		documents := hub.Fleet.Documents
		documents.Admission = o.Documents.Admission
		documents.Order, err = p.sign(hub, o)
		if err != nil {
			return err
		}
		text, err := json.Marshal(documents)
		if err = errors.Join(err, filesystem.MkdirAll(p.Out, 0o700)); err == nil {
			err = filesystem.WriteFile(filepath.Join(p.Out, o.Name+".order"), text, 0o600)
		}
		if err != nil {
			return fmt.Errorf("cannot write order: %w", err)
		}
	}
	return nil
}

// sign makes the order of a site.
func (p *Plan) sign(hub *hubclient.Client, o plannedOrder) (_ *api.SignedDocument, err error) {
	order := &api.SiteOrder{
		DocumentHeader: o.header, Site: o.admission.Site, Name: o.admission.Name, Group: o.admission.Group,
		Overwrite: p.Overwrite, Now: p.Now, PasswordTag: o.tag,
	}
	want := o.patch(p.files)
	if o.tag == nil {
		order.Config, err = json.Marshal(want)
	} else {
		err = charter.Seal(order, want, o.recipient)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot configure site %s: %w", o.Name, err)
	}
	return charter.Sign(order, hub.Key)
}
