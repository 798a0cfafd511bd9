package credentials

import (
	"fmt"
	"os"
	"time"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/peers/trust"
)

const (
	clusterSecretSetting = "cluster_secret"
	// newSecretHint tells the operator how to generate a new secret, in errors about a weak or unreadable one.
	newSecretHint = "holon cluster secret   (it prints a new one; so does openssl rand -base64 32)"
	// secretReloadInterval is how often a running node rereads a file with secrets.
	secretReloadInterval = time.Second
	// secretConfirmDelay is how long a changed file must keep its content before the node uses it.
	secretConfirmDelay = 250 * time.Millisecond
)

// ValidateSettings checks the settings for the cluster secret and the gossip keys. Call it before the node writes anything.
func ValidateSettings(s *settings.Settings) error {
	if err := validateClusterSecret(s); err != nil {
		return err
	}
	_, err := readGossipKeys(s)
	return err
}

// validateClusterSecret returns an error if the cluster secret is weak. It also fails if the settings name a second source of
// credentials: a certificate file or a join token.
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

// newSecretReloader returns a function that returns the current content of a secret's file. The function starts with the given initial
// value, and is not safe for concurrent use.
//
// It rereads the file at intervals. Checking the file's size and modification time would not do, because a new secret may change
// neither. A change counts only when a second read confirms it. A file that is written in place may have just some of its secrets for
// a moment, and dropping the others would end connections.
//
// If the path is empty or names a pipe, the initial value never changes. Opening a pipe again could block.
func newSecretReloader(path, initial string) func() (string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		path = ""
	}
	text, nextReadAt := initial, time.Now().Add(secretReloadInterval)
	var err error
	lastRead := initial // it is empty after a failed read
	return func() (string, error) {
		if path == "" || time.Now().Before(nextReadAt) {
			return text, err
		}
		content, readErr := loader.ReadSecretFile(path)
		if content == lastRead {
			text, err, nextReadAt = content, readErr, time.Now().Add(secretReloadInterval)
		} else {
			lastRead, nextReadAt = content, time.Now().Add(secretConfirmDelay)
		}
		return text, err
	}
}

// readGossipKeys reads and validates the file that gossip.key_file names. It returns "" if that setting is empty.
func readGossipKeys(s *settings.Settings) (string, error) {
	if s.Config.Gossip.KeyFile == "" {
		return "", nil
	}
	setting := fmt.Sprintf("gossip.key_file (%s)", s.Origin("gossip.key_file"))
	if s.Config.Bundle == "" {
		return "", &exit.Error{Code: exit.Config, Text: setting + " is set without bundle", Next: "leave it out: a node without --bundle gets its gossip key with its certificate"}
	}
	keys, err := loader.ReadSecretFile(s.Config.Gossip.KeyFile)
	if err == nil {
		err = trust.CheckSecrets(keys)
	}
	if err != nil {
		return "", &exit.Error{Code: exit.Config, Text: fmt.Sprintf("%s: %v", setting, err), Next: newSecretHint}
	}
	return keys, nil
}
