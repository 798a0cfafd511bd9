package loader_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
	"holon/configs/runtime/settingtext"
)

// The variables that an orchestrator sets for a service named holon must not prevent a start.
func TestForeignVariablesAreWarnedOf(t *testing.T) {
	s := testSources(t)
	s.Env = append(s.Env,
		"HOLON_SERVICE_HOST=10.0.0.1", "HOLON_SERVICE_PORT_HTTP=80", "HOLON_PORT=tcp://10.0.0.1:80",
		"HOLON_PORT_8080_TCP_ADDR=10.0.0.1", "HOLON_HOME=/opt/holon", "HOLON_ENV=prod", "HOLON_=",
		"HOLON_ADMIN=127.0.0.1:7948", "HOLONS=3", "holon_name=x", "HOLON_NO_EQUALS_SIGN",
	)
	l, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: newShop()})
	require.NoError(t, err)
	require.Equal(t, loader.Default(), l.Config)
	var want []string
	for _, name := range []string{"HOLON_", "HOLON_ENV", "HOLON_HOME"} {
		want = append(want, "the variable "+name+" is not a setting of this program and is ignored")
	}
	require.ElementsMatch(t, want, l.Warnings)
}

func TestSuggestions(t *testing.T) {
	for word, want := range map[string]string{
		"addr": `did you mean "addr"?`, "adr": `did you mean "addr"?`, "adrd": `did you mean "addr"?`,
		"ADDR": `did you mean "addr"?`, "port": "", "": "", "a": "", "address": "", "añdr": `did you mean "addr"?`,
	} {
		t.Run(word, func(t *testing.T) {
			s := testSources(t)
			writeFile(t, s.Dir, "holon.yaml", "http: {'"+word+"': ''}")
			_, err := loader.Load(s, nil)
			if word == "addr" {
				require.ErrorContains(t, err, "http.addr must be host:port")
				return
			}
			if want == "" {
				want = "valid keys: addr, redirect"
			}
			require.Equal(t, want, configErrors(t, err)[0].Hint)
		})
	}
}

func TestHintsForCommonMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"data_dir: x":                      `did you mean "dir" in a group "data"?`,
		"http: {redirect_addr: ':80'}":     `did you mean "addr" in a group "redirect"?`,
		"http: {redirect_port: 80}":        "valid keys: addr, redirect",
		"x-a: {name: a, path: /a/{id}/b}":  `between { and }, a value with a { needs quotes, such as "/shop/{rest...}"`,
		"http: {path: '/a/{id}', addr: a}": "valid keys: addr, redirect",
	} {
		s := testSources(t)
		writeFile(t, s.Dir, "holon.yaml", text)
		_, err := loader.Load(s, nil)
		require.ErrorContains(t, err, want, text)
	}
}

func TestNearest(t *testing.T) {
	names := []string{"log-format", "log-level", "name", "modules"}
	for word, want := range map[string]string{
		"module": "modules", "moduels": "modules", "log_level": "log-level", "nam": "name", "game": "name",
		"home": "", "logs": "", "": "", "modular": "modules", "modulation": "",
	} {
		require.Equal(t, want, settingtext.Nearest(word, names), word)
	}
	require.Empty(t, settingtext.Nearest("a", nil))
	require.Equal(t, "ab", settingtext.Nearest("aa", []string{"ab", "ac"}), "of equals the first")
}

// serviceLinkVariables are the variables that Kubernetes gives every pod for a Service.
func serviceLinkVariables(service, ip string) []string {
	p := strings.ToUpper(strings.ReplaceAll(service, "-", "_"))
	env := []string{p + "_SERVICE_HOST=" + ip, p + "_SERVICE_PORT=80", p + "_SERVICE_PORT_HTTP=80", p + "_SERVICE_PORT_GOSSIP_UDP=7946",
		p + "_PORT=tcp://" + net.JoinHostPort(ip, "80")}
	for port, protocol := range map[string]string{"80": "tcp", "7946": "udp"} {
		at := fmt.Sprintf("%s_PORT_%s_%s", p, port, strings.ToUpper(protocol))
		env = append(env, at+"="+protocol+"://"+net.JoinHostPort(ip, port), at+"_PROTO="+protocol, at+"_PORT="+port, at+"_ADDR="+ip)
	}
	return env
}

type mailSettings struct {
	Port        int    `yaml:"port" help:"h"`
	Ports       string `yaml:"ports" help:"h"`
	ServiceHost string `yaml:"service_host" help:"h"`
	ServicePort int    `yaml:"service_port" help:"h"`
}

func loadWithMail(t *testing.T, env ...string) (*loader.Loaded, mailSettings, error) {
	t.Helper()
	var mail mailSettings
	var db struct {
		Sort string `yaml:"sort" help:"h"` // differs from port by one letter
	}
	l, err := loader.Load(loader.Sources{File: "none", Env: env}, modules(),
		loader.Section{Key: "mail", Into: &mail}, loader.Section{Key: "db", Into: &db})
	return l, mail, err
}

func TestServiceLinksAreIgnoredSilently(t *testing.T) {
	t.Parallel()
	for _, ip := range []string{"10.96.0.7", "fd00:10:96::7"} {
		env := []string{"HOLON_NAME=/web/holon", "HOLON_ENV_HOLON_DATA_DIR=/data", "HOLON_OLD_NAME=/web/holon-old", "HOLON_OLD_ENV_LANG=C",
			"HOLON_OLD_PORT_9000_TCP_START=tcp://10.0.0.1:9000", "HOLON_OLD_PORT_9000_TCP_PORT_END=9009"} // as docker run --link sets them
		for _, name := range []string{"", "-db", "-database", "-user", "-node", "-gossip", "-peers", "-gateway", "-mail", "-service", "-port", "-0"} {
			env = append(env, serviceLinkVariables("holon"+name, ip)...)
		}
		l, mail, err := loadWithMail(t, env...)
		require.NoError(t, err)
		require.Empty(t, l.Warnings)
		require.Equal(t, loader.Default(), l.Config)
		require.Zero(t, mail)
	}
}

func TestSettingsBesideServiceLinks(t *testing.T) {
	t.Parallel()
	_, mail, err := loadWithMail(t, "HOLON_MAIL_SERVICE_HOST=10.0.0.1", "HOLON_MAIL_SERVICE_PORT=25", "HOLON_MAIL_PORT=587")
	require.NoError(t, err)
	require.Equal(t, mailSettings{Port: 587, ServiceHost: "10.0.0.1", ServicePort: 25}, mail, "there is no such Service")

	// A pod's own variable replaces the link of the same name.
	links := serviceLinkVariables("holon-mail", "10.96.0.7")
	links[1], links[4] = "HOLON_MAIL_SERVICE_PORT=25", "HOLON_MAIL_PORT=80"
	_, mail, err = loadWithMail(t, links...)
	require.NoError(t, err)
	require.Equal(t, mailSettings{Port: 80, ServicePort: 25}, mail)

	for _, slip := range []string{"HOLON_MAIL_PROT=25", "HOLON_HTTP_ADR=:80", "HOLON_MAL_SERVICE_PORT=25", "HOLON_DB_PORT=5432"} {
		_, _, err = loadWithMail(t, append(serviceLinkVariables("holon", "10.96.0.7"), slip)...)
		require.ErrorContains(t, err, "did you mean", slip)
	}
	l, _, err := loadWithMail(t, "HOLON_PORT=8080")
	require.NoError(t, err)
	require.Len(t, l.Warnings, 1, "somebody has meant http.addr")
}

func TestPlatformVariables(t *testing.T) {
	t.Parallel()
	const on, off, usual = "HOLON_PLATFORM_VARIABLES=true", "HOLON_PLATFORM_VARIABLES=false", "127.0.0.1:8080"
	for name, c := range map[string]struct {
		env            []string
		addr, database string
		warning        string
	}{
		"unasked":           {nil, usual, "", "set HOLON_PLATFORM_VARIABLES=true to use it, or false"},
		"asked":             {[]string{on}, ":4711", databaseURL, ""},
		"refused":           {[]string{off}, usual, "", ""},
		"the image":         {[]string{on, "HOLON_HTTP_ADDR=:8080"}, ":4711", databaseURL, ""},
		"the image unasked": {[]string{"HOLON_HTTP_ADDR=0.0.0.0:8080"}, "0.0.0.0:8080", "", "set HOLON_PLATFORM_VARIABLES=true"},
		"own settings":      {[]string{on, "HOLON_HTTP_ADDR=:80", "HOLON_DATABASE=postgres://own/holon"}, ":80", "postgres://own/holon", "comes from env HOLON_"},
		"passed on":         {[]string{"HOLON_HTTP_ADDR=0.0.0.0:4711", "HOLON_DATABASE=" + databaseURL}, "0.0.0.0:4711", databaseURL, ""},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := loader.Load(loader.Sources{File: "none", Env: append(c.env, "PORT=4711", "DATABASE_URL="+databaseURL+"\n")}, modules())
			require.NoError(t, err)
			require.Equal(t, c.addr, l.Config.HTTP.Addr)
			require.Equal(t, c.database, l.Config.Database)
			require.Equal(t, c.database == "" && c.warning != "", l.IgnoresDatabaseURL)
			if c.warning == "" {
				require.Empty(t, l.Warnings)
				return
			}
			require.Len(t, l.Warnings, 2)
			for _, w := range l.Warnings {
				require.Contains(t, w, c.warning)
				require.NotContains(t, w, "postgres://")
			}
		})
	}
	l, err := loader.Load(loader.Sources{File: "none", Env: []string{on, "PORT=80", "DATABASE_URL="}}, modules())
	require.NoError(t, err)
	require.Equal(t, "env PORT", findEntry(t, l, "http.addr").Source)
	require.Equal(t, "default", findEntry(t, l, "database").Source)
	_, err = loader.Load(loader.Sources{File: "none", Env: []string{on, "PORT=http"}}, modules())
	require.ErrorContains(t, err, "env PORT  http.addr must end in a port")
}
