package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

// Defaults and minimum for --ttl, the time for which old certificates stay valid after the certificate authority is replaced.
const (
	defaultRotationTTL = 24 * time.Hour
	defaultRemovalTTL  = 10 * time.Minute
	// minRotationTTL is the smallest allowed --ttl. It gives a few nodes enough time to get new certificates.
	minRotationTTL = 40 * time.Second
)

func newClusterRotateCommand(e program.CommandEnvironment) *cobra.Command {
	ttl := cmdutil.DurationFlag(defaultRotationTTL)
	c := &cobra.Command{
		Use: "rotate", Short: "replace the cluster's certificate authority and its gossip keys",
		Long: "rotate replaces the cluster's certificate authority. Running nodes get new certificates within a minute or two, and no request " +
			"fails. Stopped nodes get theirs when they start again. Join tokens stay valid.\n\n" +
			"Nodes that use --bundle need a new file from holon cluster bundle before --ttl has passed.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			dir, err := validateCARotation(c, e, ttl)
			if err != nil {
				return err
			}
			return rotateCertificateAuthority(c, dir, ttl, nil)
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Var(&ttl, "ttl", "how long the old certificates stay valid, at most")
	return c
}

// validateCARotation checks that the certificate authority can be replaced, and returns the data dir that holds it. It fails if --ttl is
// too short, or if the authority's private key is missing.
func validateCARotation(c *cobra.Command, e program.CommandEnvironment, ttl cmdutil.DurationFlag) (string, error) {
	if time.Duration(ttl) < minRotationTTL {
		return "", exit.UsageError(c, fmt.Sprintf("--ttl must be %s or more: nodes need some time to get new certificates", minRotationTTL))
	}
	s, err := loadSettingsRequiringCA(c, e, "has no authority to replace", hintRotateSecret)
	if err != nil {
		return "", err
	}
	_, err = readCAWithPrivateKey(s.Config.Data.Dir)
	return s.Config.Data.Dir, err
}

// rotateCertificateAuthority replaces the data dir's certificate authority, and locks the removed nodes out. It then prints the
// result and what the operator still has to do.
func rotateCertificateAuthority(c *cobra.Command, dir string, ttl cmdutil.DurationFlag, removedNodes []string) error {
	tokens, err := listTokens(dir)
	if err != nil {
		return err
	}
	next, end, err := replaceCertificateAuthority(c.Context(), dir, time.Duration(ttl), removedNodes)
	if err != nil {
		return err
	}
	if len(removedNodes) > 0 { // otherwise a removed node could join again with its token
		if err := credentials.JoinTokenStore(dir).InvalidateAll(time.Now()); err != nil {
			return fmt.Errorf("the authority is replaced, but the join tokens could not be revoked: %w", err)
		}
	}
	ended, err := auditInvalidatedTokens(dir, tokens)
	if err != nil {
		return err
	}
	issued, err := credentials.ReadIssuedCertificates(dir)
	if err != nil {
		return err
	}
	var removedEarlier, bundles []string
	for _, name := range slices.Sorted(maps.Keys(issued)) {
		switch record := issued[name]; {
		case record.How == credentials.IssuedRemoved && !slices.Contains(removedNodes, name):
			removedEarlier = append(removedEarlier, name)
		case record.How == credentials.IssuedAsBundle && record.Until.After(end):
			bundles = append(bundles, name)
		}
	}
	var out strings.Builder
	until := end.UTC().Format(time.RFC3339)
	fmt.Fprintf(&out, "cluster %s has a new authority; certificates of older ones are valid until %s at most\n", next.Cluster(), until)
	if len(removedNodes) > 0 {
		fmt.Fprintf(&out, "Locked out from then on: %s\n", strings.Join(removedNodes, ", "))
	}
	if len(removedNodes) > 0 && len(removedEarlier) > 0 {
		fmt.Fprintf(&out, "Removed earlier: %s\n", strings.Join(removedEarlier, ", "))
	}
	out.WriteString(ended)
	if len(bundles) > 0 {
		fmt.Fprintf(&out, "These nodes need a new file from holon cluster bundle before then, or sooner if an earlier rotation or removal said so: %s\n",
			strings.Join(bundles, ", "))
	}
	if slices.ContainsFunc(slices.Concat(removedNodes, bundles), func(name string) bool { return trust.Subject{Node: name}.Group() != "" }) {
		out.WriteString("NAME+* stands for all replicas of a group: holon cluster bundle --group NAME=MODULES writes their file.\n")
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "%sReplace your copy of %s.\n", &out, credentials.AuthorityPath(dir))
	return err
}

// authorityLockTimeout is how long a command waits while another command is replacing the certificate authority.
const authorityLockTimeout = 30 * time.Second

// replaceCertificateAuthority creates a new certificate authority, and writes it to the data dir. It also returns the time by which all older
// certificates stop being valid.
func replaceCertificateAuthority(ctx context.Context, dir string, ttl time.Duration, removedNodes []string) (_ *trust.Authority, until time.Time, err error) {
	lock, err := lockCertificateAuthority(ctx, dir) // without the lock, one of two concurrent removals would be lost
	if err != nil {
		return nil, until, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	a, err := readCAWithPrivateKey(dir)
	if err != nil {
		return nil, until, err
	}
	now := time.Now()
	next, err := a.Next(now, now.Add(ttl), removedNodes...)
	if err != nil {
		return nil, until, err
	}
	text, err := next.Encode()
	if err == nil {
		err = formats.Replace(credentials.AuthorityPath(dir), text)
	}
	if err == nil {
		err = disk.SyncDir(filepath.Join(dir, datadir.AuthorityDir))
	}
	if err != nil {
		return nil, until, fmt.Errorf("cannot write the authority: %w", err)
	}
	for _, name := range removedNodes {
		err = errors.Join(err, credentials.RecordIssuedCertificate(dir, credentials.CertificateRecord{Node: name, How: credentials.IssuedRemoved}))
	}
	return next, now.Add(ttl), errors.Join(err, chownCAFilesToDataDirOwner(dir))
}

// lockCertificateAuthority takes the file lock that protects the data dir's certificate authority. It waits up to authorityLockTimeout.
func lockCertificateAuthority(ctx context.Context, dir string) (*disk.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, authorityLockTimeout)
	defer cancel()
	for {
		lock, err := disk.Acquire(filepath.Join(dir, datadir.AuthorityDir, "lock"), disk.ThisProcess(""))
		if _, locked := errors.AsType[*disk.LockedError](err); !locked {
			return lock, err
		}
		if wake.Sleep(ctx, 20*time.Millisecond) != nil {
			return nil, &exit.Error{Code: exit.InUse, Text: "another command is replacing the authority: " + err.Error(), Next: "try again when it has ended"}
		}
	}
}
