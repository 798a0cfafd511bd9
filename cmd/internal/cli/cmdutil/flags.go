package cmdutil

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/configs/runtime/loader"
	"holon/configs/runtime/settingtext"
)

// AddSettingFlags adds a flag for every setting, so that c accepts the same flags as `holon run`. The help shows only --config and the
// flags named in visibleFlags. A flag that c already has is not replaced.
func AddSettingFlags(c *cobra.Command, visibleFlags ...string) {
	var flags pflag.FlagSet
	loader.AddFlags(&flags)
	flags.VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "config" && !slices.Contains(visibleFlags, f.Name) })
	c.Flags().AddFlagSet(&flags)
}

// CommonSettingFlags names the most often used flags of `holon run`, in the order in which the help lists them.
const CommonSettingFlags = "modules http-addr data-dir config database join name log-level"

// AddAllSettingFlags adds a flag for every setting, and shows them all in the help. The help lists the most used flags first, and
// groups the rest by subject.
func AddAllSettingFlags(c *cobra.Command) {
	loader.AddFlags(c.Flags())
	c.Annotations = map[string]string{flagSectionsKey: "Common flags: " + CommonSettingFlags + ` source output
Address flags: listen advertise admin-addr health-addr http-* gossip-addr gossip-advertise-port node-*
Cluster flags: cluster start-alone guarded-modules lb-grace
Security flags: token cluster-secret bundle gossip-key-file insecure-network ca-file
Data flags: data-* database-* new-store accept
Continuous backup flags: backup-to backup-*
Event delivery flags: delivery-*`}
}

// AddDataDirFlags adds the flags of all settings, and shows --config and --data-dir in the help.
func AddDataDirFlags(c *cobra.Command) { AddSettingFlags(c, "data-dir") }

// DurationFlag is a flag value for a duration that may also be given in days, such as 90d.
type DurationFlag time.Duration

// Set parses a duration in the syntax of the settings. It rejects a negative one.
func (d *DurationFlag) Set(text string) error {
	duration, err := settingtext.ParseDuration(text)
	if err != nil || duration < 0 {
		return errors.New("this is not a lifetime: use 90d, 36h, or 0 for no limit")
	}
	*d = DurationFlag(duration)
	return nil
}

// String returns the duration in Go's syntax.
func (d *DurationFlag) String() string {
	if *d == 0 {
		return "0" // pflag omits a default of "0" from the help.
	}
	return time.Duration(*d).String()
}

// Type returns the name of the value's type in the help.
func (d *DurationFlag) Type() string { return "duration" }

// HTTPMethods lists the HTTP methods that `holon explain` accepts as an argument.
var HTTPMethods = []string{http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPatch, http.MethodPost, http.MethodPut}
