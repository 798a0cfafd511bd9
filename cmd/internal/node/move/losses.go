package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
)

// loss is something that a module has on the source of a move, and would lack on the target.
type loss struct {
	// name is what the operator gives to --accept. problem and remedy contain no value of a setting, because that may be a secret.
	name, problem, remedy string
}

// checkLosses refuses a move unless the operator has accepted each of its losses. It returns a warning for each accepted loss.
func checkLosses(losses []loss, accepted admin.AcceptedLosses) (warnings []string, err error) {
	var names, problems, remedies []string
	for _, l := range losses {
		names = append(names, l.name)
		if accepted.Has(l.name) {
			warnings = append(warnings, "Accepted: "+l.problem+".")
			continue
		}
		problems = append(problems, l.problem)
		if !slices.Contains(remedies, l.remedy) {
			remedies = append(remedies, l.remedy)
		}
	}
	if len(problems) == 0 {
		return warnings, nil
	}
	hint := strings.Join(remedies, "; ") + ". To move anyway, run the same command with --accept " + strings.Join(names, ",")
	return nil, moveRefusedError(hint, "the move would lose something: %s", strings.Join(problems, "; "))
}

// nodeComparison compares the descriptions of a module on the two nodes of its move.
type nodeComparison struct {
	source, target admin.MoveOffer
	// sendsMail is true if the module may send mail. ignoresDatabaseURL is the target's Params.IgnoresDatabaseURL.
	sendsMail, ignoresDatabaseURL bool
}

// losses returns all that the module would lose.
func (c nodeComparison) losses() []loss {
	return slices.Concat(c.moduleSettingLosses(), c.nodeSettingLosses(), c.backupLosses(), c.diskLosses())
}

// diskLosses keeps a file from a node on what may be a hosting platform, as a start does.
func (c nodeComparison) diskLosses() []loss {
	if !c.ignoresDatabaseURL || c.source.Engine != engineSQLite {
		return nil
	}
	return []loss{{
		name:    "DATABASE_URL",
		problem: fmt.Sprintf("node %s has the variable DATABASE_URL, so its disk may not last", c.target.From),
		remedy:  fmt.Sprintf("move %s to a node that has platform_variables set to false", c.source.Module),
	}}
}

// moduleSettingLosses compares the settings of the module, and of its outlets and inlets.
func (c nodeComparison) moduleSettingLosses() (losses []loss) {
	for _, key := range c.differingSettings(c.source.Settings, c.target.Settings) {
		section, subKey, _ := strings.Cut(key, ".")
		name, _, _ := strings.Cut(subKey, ".")
		connection := section + "." + name
		_, isOnTarget := c.target.Settings[key]
		isRemoved := section == c.source.Module && !isOnTarget && c.source.Release != c.target.Release
		switch {
		case isRemoved: // the target's release does without it
		case c.targetHasSection(connection):
			losses = append(losses, c.differingSetting(key))
		case section == "outlets":
			losses = append(losses, c.missingSetting(connection, "nothing would be sent to that outlet"))
		case section == "inlets":
			losses = append(losses, c.missingSetting(connection, "nothing would be received from that inlet"))
		default:
			losses = append(losses, c.differingSetting(key))
		}
	}
	return slices.Compact(losses)
}

func (c nodeComparison) targetHasSection(section string) bool {
	keys := slices.Collect(maps.Keys(c.target.Settings))
	return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, section+".") })
}

// nodeSettingLosses compares the settings for events and mail. Each node may have its own mail server.
func (c nodeComparison) nodeSettingLosses() (losses []loss) {
	for _, key := range c.differingSettings(c.source.NodeSettings, c.target.NodeSettings) {
		switch {
		case strings.HasPrefix(key, "delivery."):
			losses = append(losses, c.differingSetting(key))
		case key == "smtp.addr" && c.sendsMail && c.target.NodeSettings[key] == "":
			losses = append(losses, c.missingSetting(key, c.source.Module+" could send no mail"))
		}
	}
	return losses
}

// backupLosses compares the backups of a module on SQLite. Each node may have its own backup target.
func (c nodeComparison) backupLosses() (losses []loss) {
	if c.source.Engine != engineSQLite {
		return nil
	}
	sourceIsContinuous := c.source.NodeSettings["backup.to"] != ""
	targetIsContinuous := c.target.NodeSettings["backup.to"] != ""
	if sourceIsContinuous && !targetIsContinuous {
		losses = append(losses, c.missingSetting("backup.to", c.source.Module+" would have no continuous backup"))
	}
	for _, key := range []string{"backup.every", "backup.keep"} {
		if sourceIsContinuous && targetIsContinuous && c.source.NodeSettings[key] != c.target.NodeSettings[key] {
			losses = append(losses, c.differingSetting(key))
		}
	}
	if c.source.BackedUp && !c.target.BackedUp && !targetIsContinuous {
		losses = append(losses, loss{
			name:    "snapshots",
			problem: fmt.Sprintf("holon backup of node %s will no longer include %s, and node %s has no backup", c.source.From, c.source.Module, c.target.From),
			remedy:  fmt.Sprintf("set backup.to on node %s, or schedule holon backup there and accept this", c.target.From),
		})
	}
	return losses
}

// differingSettings returns the keys whose values differ. It leaves out those that the source does not know, such as the settings that a
// later release has added: the module cannot lose them.
func (nodeComparison) differingSettings(source, target map[string]string) []string {
	return slices.DeleteFunc(differingKeys(source, target), func(key string) bool {
		_, isKnown := source[key]
		return !isKnown
	})
}

func (c nodeComparison) differingSetting(key string) loss {
	return loss{name: key, problem: fmt.Sprintf("%s has another value on node %s", key, c.target.From), remedy: c.settingsRemedy()}
}

func (c nodeComparison) missingSetting(key, effect string) loss {
	return loss{name: key, problem: fmt.Sprintf("node %s has no %s, so %s", c.target.From, key, effect), remedy: c.settingsRemedy()}
}

// settingsRemedy does not advise a restart of the target, which would interrupt the modules that it already runs.
func (c nodeComparison) settingsRemedy() string {
	return fmt.Sprintf("move %s to a node that was started with these settings of node %s (holon config show, with its flags and variables, prints them)", c.source.Module, c.source.From)
}
