package node

import (
	"cmp"
	"fmt"
	"reflect"
	"runtime"
	"strconv"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/wire"
)

// ListLimits lists a node's limits with their current values. The limits of the public port come first, then the limits of modules,
// storage and calls between nodes.
func ListLimits(publicLimits httpapi.Limits, s *settings.Settings) []admin.NodeLimit {
	var out []admin.NodeLimit
	for _, l := range publicLimits.Describe() {
		out = append(out, admin.NodeLimit{Limit: l, Metric: fmt.Sprintf("holon_http_refused_total{limit=%q}", l.Name)})
	}
	add := func(setting, now, refusal, metric string) {
		out = append(out, admin.NodeLimit{Limit: httpapi.Limit{Name: setting, Setting: setting, Now: now, Refusal: refusal}, Metric: metric})
	}
	if g, ok := s.Sections["gateway"].(*gatewayfx.Settings); ok {
		add("gateway.max_upload", max(g.MaxUpload, g.MaxBody).String(), "413 too_large", `holon_http_requests_total{route="MODULE",code="413"}`)
	}
	const refused = "holon_events_refused_total"
	add("delivery.max_backlog", strconv.Itoa(s.Config.Delivery.MaxBacklog), "503 event_backlog_full", refused)
	add("data.min_free", s.Config.Data.MinFree.String(), "507 storage_full", refused)
	add("user.hashes", strconv.Itoa(maxConcurrentHashes(s)), "503 too_many_sign_ins", `holon_http_requests_total{route="/sessions",code="503"}`)
	if maxAttempts := userModuleIntSetting(s, "Guesses"); maxAttempts > 0 {
		add("user.guesses", strconv.Itoa(maxAttempts)+" for an account, then 1 a minute", "429 too_many_attempts", `holon_http_requests_total{route="/sessions",code="429"}`)
	}
	wireLimits := wire.DefaultLimits()
	for _, l := range []struct{ name, now, reason string }{
		{"calls of one node", strconv.Itoa(wireLimits.Calls) + " in flight", "calls"},
		{"bytes of calls", terminal.FormatBytes(wireLimits.Held) + " arriving or worked on", "memory"},
		{"connections of nodes", strconv.Itoa(wireLimits.Connections), "connections"},
	} {
		out = append(out, admin.NodeLimit{Limit: httpapi.Limit{Name: l.name, Now: l.now, Refusal: "not started; the caller tries another node"},
			Metric: fmt.Sprintf("holon_wire_refused_total{reason=%q}", l.reason)})
	}
	return out
}

// maxConcurrentHashes returns how many passwords the user module may hash at the same time.
func maxConcurrentHashes(s *settings.Settings) int {
	return cmp.Or(userModuleIntSetting(s, "Hashes"), runtime.GOMAXPROCS(0))
}

// userModuleIntSetting returns an int field of userfx.Settings, or 0 if the program does not have the user module. It uses reflection, because
// importing userfx would compile that module into every program.
func userModuleIntSetting(s *settings.Settings, field string) int {
	section := reflect.Indirect(reflect.ValueOf(s.Sections["user"]))
	if !section.IsValid() || section.Type().PkgPath() != "holon/modules/user/userfx" {
		return 0
	}
	return int(section.FieldByName(field).Int())
}
