package credentials

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/transport/trust"
)

// ToldName returns the name that a node is told, by its settings or by its bundle, empty for none. With the bundle of a group, the name
// that the node is told or derives comes after the prefix.
func ToldName(s *settings.Settings) (name, prefix string, err error) {
	if s.Config.Bundle == "" {
		return s.Config.Name, "", nil
	}
	source, err := trust.File(s.Config.Bundle, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", "", badBundle(err)
	}
	b, err := source.Bundle()
	if err != nil {
		return "", "", err
	}
	if s.Config.Name != "" || b.Group() != "" {
		return s.Config.Name, b.NamePrefix(), nil
	}
	return b.Node, "", nil
}

func badBundle(err error) error {
	return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "holon cluster inspect FILE shows what a bundle has"}
}

// fromBundle returns the credentials of a node whose certificate somebody else writes.
func (l *Loader) fromBundle(node string) (Credentials, error) {
	c := l.Settings.Config
	source, err := trust.File(c.Bundle, l.Log)
	if err != nil {
		return Credentials{}, badBundle(err)
	}
	keys, err := gossipKeys(l.Settings)
	if err == nil && keys != "" {
		source, err = trust.WithGossipKeys(source, following(c.Gossip.KeyFile, keys), l.Log)
	}
	if err != nil {
		return Credentials{}, err
	}
	b, err := source.Bundle()
	if err != nil {
		return Credentials{}, err
	}
	out := Credentials{source: source}
	if b.Group() != "" { // others take the id of the nodes that they join, which may differ from their authority's name
		out.cluster = b.Cluster
	}
	return out, l.fits(source, node)
}

// gossipKeys returns the text of gossip.key_file, empty where that is not set.
func gossipKeys(s *settings.Settings) (string, error) {
	if s.Config.Gossip.KeyFile == "" {
		return "", nil
	}
	what := fmt.Sprintf("gossip.key_file (%s)", s.Origin("gossip.key_file"))
	if s.Config.Bundle == "" {
		return "", &exit.Error{Code: exit.Config, Text: what + " is set without bundle", Next: "leave it out: a node without --bundle gets its gossip key with its certificate"}
	}
	keys, err := configs.ReadSecretFile(s.Config.Gossip.KeyFile)
	if err == nil {
		err = trust.CheckSecrets(keys)
	}
	if err != nil {
		return "", &exit.Error{Code: exit.Config, Text: fmt.Sprintf("%s: %v", what, err), Next: newSecret}
	}
	return keys, nil
}

// needsBundle is for a node that is to run a module which its bundle does not name.
func (l *Loader) needsBundle(b *trust.Bundle, module string) error {
	next := "get another: " + bundleCommand(b, l.Settings.Placed)
	if slices.Contains(l.Flags, module) { // else it has moved here, and runs whatever -m says
		next = fmt.Sprintf("run it with -m %s, or %s", settings.ModulesFlag(b.Modules), next)
	}
	return lacksModule(b, module, next)
}

// bundleCommand prints a bundle for the holder of another one.
func bundleCommand(b *trust.Bundle, modules []string) string {
	holder := b.Node
	if group := b.Group(); group != "" {
		holder = "--group " + group
	}
	return fmt.Sprintf("holon cluster bundle %s=%s", holder, strings.Join(modules, ","))
}
