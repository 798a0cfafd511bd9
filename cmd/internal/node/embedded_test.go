package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/settings"
)

func TestEmbeddedAdviceExplainsOnlyTheFlagsOfRun(t *testing.T) {
	t.Parallel()
	for message, note := range map[string]string{
		"--join names a node; else --start-alone, or another --join": "--join is the setting join; --start-alone is the setting start_alone",
		"holon run -m none (--data-dir)":                             "start your application in place of holon run; -m is the setting modules; --data-dir is the setting data.dir",
		"holon db copy --from a --data-dir b\n or --name c":          "holon db copy needs your modules, so run it through Program.Main; --name is the setting name",
		"holon token create -m app --data-dir d":                     "",
		"run the command on the node's machine with --data-dir d":    "",
		"see events ls --key KEY":                                    "",
		"replaced (by a restore or with --new-store)":                "",
	} {
		want := message
		if note != "" {
			want += "   (in an embedded node: " + note + ")"
		}
		require.Equal(t, want, settings.ExplainFlags(message, nil))
		require.Equal(t, want, settings.ExplainFlags(want, nil), "a forwarded message gets no second note")
	}
}
