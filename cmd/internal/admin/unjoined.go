package admin

import (
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
)

// UnjoinedReplicas describes the nodes that use a module's database, but are not in the reporting node's cluster. The node that commits an
// event sends it to the watchers in its own cluster only, so each side misses the events of the other.
type UnjoinedReplicas struct {
	Module string `json:"module"`
	Count  int    `json:"count"`
	// Watchers names the code that watches the module's topics, such as "module search" or "the routes of page".
	Watchers []string  `json:"watchers"`
	Since    time.Time `json:"since"`
}

// UnjoinedReplicasHint says how to mend [UnjoinedReplicas].
const UnjoinedReplicasHint = "give all replicas the same cluster_secret, --listen auto and a --join name that resolves to them; " +
	"if they cannot reach each other, run one replica"

// Describe returns the loss, the remedy and the cause. The cause comes last, because the console appends for how long it has lasted.
func (u UnjoinedReplicas) Describe() string {
	return fmt.Sprintf("live updates are lost: watchers (%s) get only the events of their own cluster. Remedy: %s. Cause: %s not joined this cluster",
		strings.Join(u.Watchers, ", "), UnjoinedReplicasHint, terminal.Plural(u.Count, "replica of "+u.Module+" has", "replicas of "+u.Module+" have"))
}
