package credentials

import (
	"fmt"
	"os"
	"time"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/transport/trust"
)

const (
	clusterSecretSetting = "cluster_secret"
	// newSecretHint is what to type for a secret that cannot be used.
	newSecretHint = "holon cluster secret   (it prints a new one; so does openssl rand -base64 32)"
	// secretReloadInterval is how often a file with secrets is read while the node runs.
	secretReloadInterval = time.Second
)

// ValidateSettings refuses settings for certificates that cannot be used, before anything is written.
func ValidateSettings(s *settings.Settings) error {
	if err := validateClusterSecret(s); err != nil {
		return err
	}
	_, err := readGossipKeys(s)
	return err
}

// validateClusterSecret refuses a cluster secret that is weak, or that stands beside another way to get a certificate.
func validateClusterSecret(s *settings.Settings) error {
	if s.Config.ClusterSecret == "" {
		return nil
	}
	origin := s.Origin(clusterSecretSetting)
	conflictError := func(other string) error {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("%s (%s) and %s are both set, and a node gets its certificate in one way only", clusterSecretSetting, origin, other),
			Next: "leave out the one that the other nodes do not use"}
	}
	switch {
	case s.Config.Bundle != "":
		return conflictError("bundle (" + s.Origin("bundle").String() + ")")
	case s.JoinToken != "":
		return conflictError("a token (--token or " + settings.TokenVariable + ")")
	}
	if err := trust.CheckSecrets(s.Config.ClusterSecret); err != nil {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("%s (%s): %v", clusterSecretSetting, origin, err), Next: newSecretHint}
	}
	return nil
}

// reloadingSecret returns what gives the present text of a file, which was first when the node started. It goes by the content, as a new
// secret has the size of the old one and may have its time. Without a path the text stays, and so it does for a pipe, which has no
// more to give and could block whoever opens it. Calls must not overlap.
func reloadingSecret(path, initial string) func() (string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		path = ""
	}
	text, readAt := initial, time.Now()
	var err error
	return func() (string, error) {
		if path != "" && time.Since(readAt) >= secretReloadInterval {
			text, err = configs.ReadSecretFile(path)
			readAt = time.Now()
		}
		return text, err
	}
}

// readGossipKeys returns the text of gossip.key_file, empty where that is not set.
func readGossipKeys(s *settings.Settings) (string, error) {
	if s.Config.Gossip.KeyFile == "" {
		return "", nil
	}
	setting := fmt.Sprintf("gossip.key_file (%s)", s.Origin("gossip.key_file"))
	if s.Config.Bundle == "" {
		return "", &exit.Error{Code: exit.Config, Text: setting + " is set without bundle", Next: "leave it out: a node without --bundle gets its gossip key with its certificate"}
	}
	keys, err := configs.ReadSecretFile(s.Config.Gossip.KeyFile)
	if err == nil {
		err = trust.CheckSecrets(keys)
	}
	if err != nil {
		return "", &exit.Error{Code: exit.Config, Text: fmt.Sprintf("%s: %v", setting, err), Next: newSecretHint}
	}
	return keys, nil
}
