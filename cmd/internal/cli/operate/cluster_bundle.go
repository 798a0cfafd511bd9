package operate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/peers/trust"
)

func newClusterBundleCommand(e program.CommandEnvironment) *cobra.Command {
	var to string
	var operator, groups bool
	ttl := cmdutil.DurationFlag(trust.Lifetime)
	c := &cobra.Command{
		Use: "bundle NAME=MODULES...", Short: "write the certificate and key of a node or a group, for --bundle",
		Long: "bundle writes a file NAME.pem for each node, with its certificate and key. Copy the file to the node's machine, and start the " +
			"node with --bundle FILE. The node takes its name from the file. Replace the file before the certificate expires: the node reads " +
			"the new one while it runs.\n\n" +
			"With --group, each NAME is a group of replicas that share the file NAME.group.pem. Each replica is named NAME+HOST.",
		Example: "  holon cluster bundle order-1=order gw-1=gateway,registry --to bundles\n" +
			"  holon cluster bundle --group order=order gateway=gateway,registry --to bundles\n" +
			"  xargs holon cluster bundle --to bundles < nodes.txt",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			s, err := loadSettingsRequiringCA(c, e, "takes no bundles", hintMoveToCertificates)
			if err != nil {
				return err
			}
			a, err := readCAWithPrivateKey(s.Config.Data.Dir)
			if err != nil {
				return err
			}
			for _, arg := range args {
				name, list, _ := strings.Cut(arg, "=")
				modules, err := parseModuleList(s, list)
				if err != nil {
					return exit.UsageError(c, fmt.Sprintf("%s: %v", arg, err))
				}
				subject, file := trust.Subject{Node: name, Modules: modules, Operator: operator}, name+".pem"
				if stem, _, hasWildcard := strings.Cut(name, "*"); hasWildcard {
					return exit.UsageError(c, fmt.Sprintf("%s: for all replicas of a group, type --group %s=%s", arg, strings.TrimRight(stem, "-+"), list))
				}
				if groups {
					subject.Node, file = trust.AnyOf(name), name+".group.pem"
				}
				b, err := a.Issue(subject, time.Now(), time.Duration(ttl))
				if err != nil {
					return exit.UsageError(c, fmt.Sprintf("%s: %v", arg, err))
				}
				text, err := b.Encode()
				if err == nil {
					err = os.MkdirAll(to, 0o700)
				}
				path := filepath.Join(to, file)
				if err == nil {
					err = writeBundle(path, text)
				}
				if err != nil {
					return fmt.Errorf("cannot write the bundle of %s: %w", name, err)
				}
				recordIssuedCertificate(c, s.Config.Data.Dir, b)
				if _, err := fmt.Fprintf(c.OutOrStdout(), "%s  for %s until %s\n", path, strings.Join(modules, ", "), b.Until.Format(time.RFC3339)); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().StringVar(&to, "to", ".", "folder for the files")
	c.Flags().BoolVar(&groups, "group", false, "each NAME is a group: any number of replicas share its file")
	c.Flags().Var(&ttl, "ttl", "how long the certificates are valid")
	c.Flags().BoolVar(&operator, "operator", false, "let operators of these nodes control other nodes, and create admins and API keys")
	return c
}

// writeBundle writes over an earlier bundle in place. A container that mounts the file would never see a new file of the same name, and
// its user needs the file's owner and permissions. Any other file is replaced, so that the key does not inherit loose permissions.
func writeBundle(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return formats.Replace(path, text)
	}
	if !containsBundle(f) {
		return errors.Join(f.Close(), formats.Replace(path, text))
	}
	return errors.Join(overwrite(f, text), f.Sync(), f.Close())
}

// overwrite replaces a file's content with one write, and never leaves it empty, so that a kill or a full disk does not lose a valid
// bundle. Blank lines cover the end of a longer text until it is cut off.
func overwrite(f *os.File, text []byte) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	padding := bytes.Repeat([]byte("\n"), max(int(info.Size())-len(text), 0))
	if _, err := f.WriteAt(slices.Concat(text, padding), 0); err != nil {
		return err
	}
	return f.Truncate(int64(len(text)))
}

func containsBundle(f *os.File) bool {
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return false
	}
	text, err := io.ReadAll(f)
	if err == nil {
		_, err = trust.ParseBundle(text)
	}
	return err == nil
}

// parseModuleList splits a list of modules at commas and spaces, and checks that each is known. The list "all" means all
// modules.
func parseModuleList(s *settings.Settings, list string) ([]string, error) {
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if len(names) == 0 {
		return nil, errors.New("name the modules that the node runs, as in order-1=order")
	}
	if slices.Equal(names, []string{loader.All}) {
		return s.ClusterModules(), nil
	}
	for _, name := range names {
		if !s.Program.HasModule(name) && !slices.Contains(s.EmbeddedModules, name) {
			return nil, fmt.Errorf("unknown module %q (known are %s)", name, strings.Join(s.ClusterModules(), ", "))
		}
	}
	return names, nil
}

// recordIssuedCertificate notes in the data dir that a certificate was issued for a node, so that `holon cluster remove` recognizes the node's
// name. A failure is only a warning, because the data dir may be on a read-only disk.
func recordIssuedCertificate(c *cobra.Command, dir string, b *trust.Bundle) {
	err := credentials.RecordIssuedCertificate(dir, credentials.CertificateRecord{Node: b.Node, How: credentials.IssuedAsBundle, Until: b.Until})
	if err == nil {
		err = chownCAFilesToDataDirOwner(dir)
	}
	if err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "!! %v; holon cluster remove %s may need --force\n", err, b.Node)
	}
}

// certificateInfo describes one certificate in the output of `holon cluster inspect`.
type certificateInfo struct {
	File    string `json:"file"`
	Cluster string `json:"cluster"`
	// Node is the node that the certificate is for, or a pattern such as "order+*" if several replicas share it. It is empty for the
	// certificate authority's own certificate.
	Node     string    `json:"node,omitempty"`
	Group    string    `json:"group,omitempty"`
	Modules  []string  `json:"modules,omitempty"`
	Operator bool      `json:"operator,omitempty"`
	From     time.Time `json:"from,omitzero"`
	Until    time.Time `json:"until,omitzero"`
}

func newClusterInspectCommand(e program.CommandEnvironment) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "inspect [FILE...]", Short: "show which nodes certificates are for, and when they expire",
		Long: "inspect shows the certificates in bundles, and never their keys. Each FILE is a bundle's file or folder. Without FILE, inspect " +
			"shows the certificates in the data dir.",
		RunE: func(c *cobra.Command, args []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				if err := checkNoClusterSecret(c, s, "has no certificate files", "holon members lists the nodes that have the secret"); err != nil {
					return err
				}
				if args, err = findCertificateFiles(s.Config.Data.Dir); err != nil {
					return err
				}
			}
			found := make([]certificateInfo, 0, len(args))
			for _, path := range args {
				info, err := readCertificateInfo(path)
				if err != nil {
					return &exit.Error{Code: exit.Failed, Text: err.Error()}
				}
				found = append(found, info)
			}
			if output == "json" {
				return terminal.PrintJSON(c, found)
			}
			t := terminal.NewTable("FILE", "CLUSTER", "NODE", "MODULES", "UNTIL")
			for _, b := range found {
				node, until := b.Node, b.Until.Format(time.RFC3339)
				if node == "" {
					node, until = "(authority)", ""
				}
				node += cmdutil.TextIf(b.Group != "", " (group)") + cmdutil.TextIf(b.Operator, " (operator)")
				t.Row(b.File, b.Cluster, node, strings.Join(b.Modules, ", "), until)
			}
			return t.Print(c.OutOrStdout())
		},
	}
	cmdutil.AddDataDirFlags(c)
	output.AddFlag(c)
	return c
}

// findCertificateFiles returns the paths of all certificate files in a data dir: one per node, and the certificate authority's. It
// fails if there are none.
func findCertificateFiles(dataDir string) ([]string, error) {
	found, err := filepath.Glob(filepath.Join(dataDir, admin.NodesDir, "*", credentials.BundleFile))
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(credentials.AuthorityPath(dataDir)); err == nil {
		found = append(found, credentials.AuthorityPath(dataDir))
	}
	if len(found) == 0 {
		return nil, exit.Errorf("start a node with: holon run   (or name another data dir with --data-dir)", "%s has no certificates", dataDir)
	}
	return found, nil
}

// readCertificateInfo describes the certificate at path. The path can be the certificate authority's file, with or without its private
// key. It can also be a file or folder with a node's certificate and key.
func readCertificateInfo(path string) (certificateInfo, error) {
	if text, err := os.ReadFile(path); err == nil {
		if a, err := trust.ParseAuthority(text); a != nil {
			return certificateInfo{File: path, Cluster: a.Cluster()}, nil
		} else if errors.Is(err, trust.ErrNoKey) {
			return certificateInfo{File: path, Cluster: trust.ClusterOf(text)}, nil
		}
	}
	source, err := trust.File(path, slog.New(slog.DiscardHandler))
	if err != nil {
		return certificateInfo{}, err
	}
	b, err := source.Bundle()
	if err != nil {
		return certificateInfo{}, err
	}
	return certificateInfo{File: path, Cluster: b.Cluster, Node: b.Node, Group: b.Group(), Modules: b.Modules, Operator: b.Operator, From: b.From, Until: b.Until}, nil
}
