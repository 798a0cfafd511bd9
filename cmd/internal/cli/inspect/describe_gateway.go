package inspect

import (
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules/gateway/gatewayfx"
)

// manyFailures in a row of the only instance mean what an open breaker means of one of several: the last one is not left
// alone, because nothing would be gained.
const manyFailures = 5

// registryTroubles are what is wrong with the registry of the node.
func registryTroubles(s *admin.NodeStatus) []string {
	if s.Registry == nil || !s.Registry.Guard {
		return nil
	}
	return []string{fmt.Sprintf("registry: %[2]d of %[3]d leases are overdue, and have been kept since %[1]s because so many failed at once (if they are really gone: holon registry release)",
		s.Registry.Since, s.Registry.Overdue, s.Registry.Leases)}
}

// lateCertificate is how long before its end a certificate should have been replaced: those that last for weeks are by then.
const lateCertificate = 5 * 24 * time.Hour

// certificateTroubles are certificates of the public port that are missing, end soon, or could not be renewed.
func certificateTroubles(all []gatewayfx.Certificate, now time.Time) (out []string) {
	for _, c := range all {
		what := "certificate of " + strings.Join(c.Hosts, ", ")
		if c.File != "" {
			what = "certificate in " + c.File
		}
		how := "there is none yet"
		if c.Until.After(now) {
			how = "it ends at " + c.Until.Format(time.RFC3339)
		} else if !c.Until.IsZero() {
			how = "it has ended at " + c.Until.Format(time.RFC3339)
		}
		switch {
		case c.Fault != "":
			out = append(out, fmt.Sprintf("%s: %s, and the request for a new one failed: %s; the next attempt is at %s (holon routes reload tries at once)",
				what, how, c.Fault, c.NextOrder.Format(time.RFC3339)))
		case c.File != "" && c.Until.Sub(now) < lateCertificate:
			out = append(out, fmt.Sprintf("%s: %s (replace it)", what, how))
		}
	}
	return out
}

// gatewayTroubles are what is wrong with the gateway and behind it: certificates, services of which no instance is let through,
// issuers without keys.
func gatewayTroubles(s *admin.NodeStatus) (out []string) {
	if s.Gateway == nil {
		return nil
	}
	out = certificateTroubles(s.Gateway.Certificates, time.Now())
	for _, r := range s.Gateway.Routes {
		if r.Module != "" {
			continue
		}
		through := 0
		for _, in := range r.Instances {
			if in.Weight > 0 && !in.Away && in.Breaker == gatewayfx.Closed && in.Failures < manyFailures {
				through++
			}
		}
		if through == 0 {
			out = append(out, fmt.Sprintf("route %s: none of its %s takes requests (holon routes ls)", r.Name, terminal.Plural(len(r.Instances), "instance", "instances")))
		}
	}
	for _, i := range s.Gateway.Issuers {
		if i.Keys == 0 {
			out = append(out, fmt.Sprintf("issuer %s: holon has none of its keys, and refuses its tokens", i.Name))
		}
	}
	return out
}
