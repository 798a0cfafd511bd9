package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
)

// ContainerChange describes a setting of the user's that does not reach the containers of "holon new deploy" as it is.
type ContainerChange struct {
	Key, Explanation string
	// IsOmitted is true if the image's configuration file lacks the setting.
	IsOmitted bool
	// IsOnlyWarning is true if the setting arrives as it is, and a part of its value merely looks like a secret.
	IsOnlyWarning bool
	// MountVariable is set if the containers get the setting from a mounted file. It is the variable for that file's path. LocalFile
	// is the file to mount, or empty if the user must write the value into one.
	MountVariable, LocalFile string
}

var (
	// machineKeys matches the node's own settings that describe one machine, or the place of its data.
	machineKeys = regexp.MustCompile(`^(modules|name|join|start_alone|listen|bundle|cluster_secret|advertise|insecure_network|lb_grace|` +
		`platform_variables|(http|gossip|node|admin|health)\..*|data\.dir|database(_modules|_connections|_stop_older)?)$`)
	gatewayTLSKeys = regexp.MustCompile(`^gateway\.(tls|acme)\.`)
	fileKeys       = regexp.MustCompile(`[._]file$`)
	pathKeys       = regexp.MustCompile(`[._](file|dir|folder)s?$`)
	secretKeys     = regexp.MustCompile(`[._](password|secret|token|api_key)$`)
	keyFileNames   = regexp.MustCompile(`^[^:]*\.(pem|key|crt)$`)
	localAddresses = regexp.MustCompile(`(?i)\blocalhost\b|\b127(\.\d+){3}\b|\[::1]|\bunix:|(^|")(0\.0\.0\.0)?:\d+`)
)

// ContainerChanges returns the changes to the settings that come from the given layer. It fails for a secret in the configuration file
// that no mounted file can replace, because the program would otherwise run without it. A value that only may be a secret gets a warning.
func ContainerChanges(l *loader.Loaded, from loader.Layer) (changes []ContainerChange, err error) {
	for _, e := range l.Entries() {
		if l.Origin(e.Key).Layer != from {
			continue
		}
		c := containerChange(e, from)
		switch {
		case c.IsOmitted || !mayHoldSecret(e):
		case e.Secret || !isMaskedOnAGuess(unmaskedText(l, e.Key)):
			return nil, exit.Errorf(`move the secret to a setting with the tag secret:"true", outside any list; or run new deploy with --config none, `+
				"and mount a file at /etc/holon/holon.yaml", "%s (%s) has a secret, which must not enter an image", e.Key, e.Source)
		case c.Explanation == "":
			c.Explanation, c.IsOnlyWarning = possibleSecretWarning, true
		default:
			c.Explanation += "; it also " + possibleSecretWarning
		}
		if c.Explanation != "" {
			changes = append(changes, c)
		}
	}
	return changes, nil
}

// containerChange returns a change without an explanation if the setting arrives as it is.
func containerChange(e loader.Entry, from loader.Layer) ContainerChange {
	omit := func(explanation string) ContainerChange {
		return ContainerChange{Key: e.Key, IsOmitted: true, Explanation: explanation}
	}
	keep := func(explanation string) ContainerChange { return ContainerChange{Key: e.Key, Explanation: explanation} }
	paths := localPaths(e)
	isOfNode := e.Flag != ""
	namesOneFile := len(paths) == 1 && isRegularFile(paths[0])
	switch {
	case isOfNode && machineKeys.MatchString(e.Key):
		return omit("is left out, because the deploy files decide it")
	case e.Key == "registry.anonymous_read":
		return omit("is left out, so that the deployed registry is not public")
	case isOfNode && strings.HasPrefix(e.Key, "backup."):
		return omit("is left out, because replicas have no SQLite files: back up PostgreSQL")
	case gatewayTLSKeys.MatchString(e.Key):
		return omit("is left out, because TLS ends at the proxy or the Ingress")
	case e.Secret && mayHoldSecret(e) && e.Env != "":
		c := omit("is a secret, and is replaced by a file in the folder secrets")
		c.MountVariable = e.Env + "_FILE"
		return c
	case fileKeys.MatchString(e.Key) && e.Env != "" && namesOneFile:
		c := omit(fmt.Sprintf("points to %s, which is replaced by a copy in the folder secrets", paths[0]))
		c.MountVariable = e.Env
		c.LocalFile = paths[0]
		return c
	case from == loader.FromEnv:
		return omit(fmt.Sprintf("comes from the variable %s, which is left out: put it into the configuration file", e.Env))
	case e.Key == "gateway.trusted_proxies":
		return keep("is replaced by Docker's networks under Compose")
	case len(paths) > 0:
		return keep(fmt.Sprintf("points to %s, which the image lacks: embed it, or mount it at that path below /", strings.Join(paths, ", ")))
	case secretKeys.MatchString(e.Key) && !slices.Contains([]string{`""`, "true", "false"}, e.Value):
		return keep(`enters the image: if it is a secret, give its field the tag secret:"true"`)
	case localAddresses.MatchString(e.Value):
		return keep(fmt.Sprintf("stays %s, but a local address there is the container's own", e.Value))
	default:
		return keep("")
	}
}

// localPaths returns the values of a setting that name a file or folder. An absolute path of a folder counts only by the setting's name,
// because the path of a URL, such as /media, may be a folder by chance.
func localPaths(e loader.Entry) (paths []string) {
	var values []string
	_ = yaml.Unmarshal([]byte("["+strings.Trim(e.Value, "[]")+"]"), &values) // a masked secret has no values
	for _, v := range values {
		if v != "" && isLocalPath(e.Key, v) {
			paths = append(paths, v)
		}
	}
	return paths
}

func isLocalPath(key, value string) bool {
	switch {
	case pathKeys.MatchString(key):
		return true
	case strings.HasPrefix(key, "gateway."): // a route may be named like a folder
		return false
	case keyFileNames.MatchString(value) || isRegularFile(value):
		return true
	}
	_, err := os.Stat(value)
	return err == nil && !filepath.IsAbs(value)
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
