package command

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images/bytesize"
)

func hostDiskUsageCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "disk-usage HOST",
		Short: "Show what uses the system disk of a host",
		Long: "Show the pods, VMs, volumes and parts of the platform that use the most space or the most files on the " +
			"state partition of a host, and how to free that space. The command also works if the disk is full. It " +
			"requires the operator role, because it shows the names of files.",
		Example:           "  roost host disk-usage worker-0",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		usage, err := site.DiskUsage(c.Context(), args[0])
		if err != nil {
			return err
		}
		if *format != "table" {
			return cli.Table{Value: usage}.Print(c.OutOrStdout(), *format)
		}
		return printDiskUsage(c.OutOrStdout(), usage)
	}
	return c
}

func printDiskUsage(w io.Writer, usage *api.DiskUsage) error {
	fmt.Fprintf(w, "%s of %s are used, and %s are available.\n",
		bytesize.Decimal(usage.Used), bytesize.Decimal(usage.Size), bytesize.Decimal(usage.Available))
	for _, note := range usage.Notes {
		fmt.Fprintln(w, cli.Printable(note))
	}
	items := cli.Table{Head: []string{"SIZE", "FILES", "KIND", "NAME", "TO FREE IT"}}
	for _, item := range usage.Items {
		items.Rows = append(items.Rows, []string{
			bytesize.Decimal(item.Bytes), strconv.FormatInt(item.Files, 10), item.Kind, item.Name, dash(item.Remedy),
		})
	}
	files := cli.Table{Head: []string{"SIZE", "LARGEST FILES"}}
	for _, file := range usage.Files {
		files.Rows = append(files.Rows, []string{bytesize.Decimal(file.Bytes), file.Path})
	}
	for _, table := range []cli.Table{items, files} {
		fmt.Fprintln(w)
		if err := table.Print(w, "table"); err != nil {
			return err
		}
	}
	return nil
}
