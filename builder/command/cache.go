package command

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/builder"
	"roost/builder/archive"
	"roost/images"
	"roost/images/bytesize"
)

// Cache returns the roost cache command.
func Cache() *cobra.Command {
	var dir string
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "Show the size of each cache section",
		Args:    cli.Exact(0),
	}
	format := cli.OutputFlag(list)
	list.RunE = func(c *cobra.Command, _ []string) error {
		cache, err := openCache(dir)
		if err != nil {
			return err
		}
		defer cache.Close()
		usage, err := builder.CacheUsage(cache)
		if err != nil {
			return err
		}
		return usageTable(usage).Print(c.OutOrStdout(), *format)
	}
	var limits archive.Prune
	var keep int64
	prune := &cobra.Command{
		Use:   "prune",
		Short: "Delete old or excess cache entries",
		Args:  cli.Exact(0),
	}
	prune.Flags().
		DurationVar(&limits.UnusedFor, "older", 0, "delete entries that were not used for this long, for example 720h")
	prune.Flags().BoolVarP(&limits.DryRun, "dry-run", "n", false, "only show what would be deleted")
	prune.Flags().Int64Var(&keep, "keep", 0, "delete the least recently used entries until this many MB are left")
	prune.RunE = func(c *cobra.Command, _ []string) error {
		cache, err := openCache(dir)
		if err != nil {
			return err
		}
		defer cache.Close()
		limits.MaxBytes = keep * 1e6
		removed, err := builder.PruneCache(c.Context(), cache, limits, time.Now())
		if err != nil {
			return err
		}
		return usageTable(removed).Print(c.OutOrStdout(), "table")
	}
	verify := &cobra.Command{
		Use:   "verify",
		Short: "Check every file against its digest, and delete damaged files",
		Args:  cli.Exact(0),
	}
	verify.RunE = func(c *cobra.Command, _ []string) error {
		cache, err := openCache(dir)
		if err != nil {
			return err
		}
		defer cache.Close()
		var damaged []images.Digest
		err = withProgress(c.ErrOrStderr(), "verify", "all files", func() (err error) {
			damaged, err = cache.Verify(c.Context())
			return err
		})
		for _, d := range damaged {
			fmt.Fprintf(c.OutOrStdout(), "removed %s: digest mismatch\n", d)
		}
		if err != nil {
			return err
		}
		usage, err := builder.CacheUsage(cache)
		if err != nil {
			return err
		}
		var checked archive.Usage
		for _, u := range usage {
			if u.Section == archive.SectionBlobs {
				checked = u
			}
		}
		fmt.Fprintf(c.ErrOrStderr(), "Files that match their digests: %d (%s).\n",
			checked.Files, bytesize.Decimal(checked.Bytes))
		if len(damaged) > 0 {
			fmt.Fprintln(c.ErrOrStderr(), "The next build fetches deleted files again if it needs them.")
		}
		return nil
	}
	c := cli.Noun("cache", "Show, prune and verify the build cache", list, prune, verify)
	c.PersistentFlags().
		StringVar(&dir, "cache", "",
			"cache directory (default: $ROOST_CACHE, else roost in your user cache directory)")
	return c
}

func usageTable(usage []archive.Usage) cli.Table {
	t := cli.Table{Head: []string{"SECTION", "FILES", "SIZE", "OLDEST USE"}, Value: usage}
	for _, u := range usage {
		oldest := "-" // the section has no recorded use
		if !u.Oldest.IsZero() {
			oldest = u.Oldest.Format(time.DateOnly)
		}
		t.Rows = append(t.Rows, []string{u.Section, fmt.Sprint(u.Files), bytesize.Decimal(u.Bytes), oldest})
	}
	return t
}
