package operate_test

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/program/programtest"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/outlets"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// pipe is the settings of a made-up broker. Opening it reads its secret, as the real ones do.
type pipe struct {
	Queue        string `yaml:"queue" help:"where messages are"`
	Password     string `yaml:"password" secret:"optional" help:"of the broker"`
	PasswordFile string `yaml:"password_file" help:"file with the password"`
}

func (p *pipe) Validate() error {
	if p.Queue == "" {
		return configs.Invalid("queue", "must be set")
	}
	return nil
}

func (p *pipe) open() error {
	_, err := broker.Secret("password", p.Password, p.PasswordFile)
	return err
}

// The three uses of a pipe differ only in their methods.
type (
	pipeTarget pipe
	pipeSource pipe
	pipeHook   pipe
	pipeSender struct{ broker.Sender }
)

func (p *pipeTarget) Validate() error                          { return (*pipe)(p).Validate() }
func (p *pipeTarget) String() string                           { return p.Queue }
func (p *pipeSource) String() string                           { return p.Queue }
func (p *pipeHook) String() string                             { return p.Queue }
func (p *pipeTarget) Open(broker.Env) (broker.Sender, error)   { return pipeSender{}, (*pipe)(p).open() }
func (p *pipeSource) Open(broker.Env) (broker.Receiver, error) { return nil, (*pipe)(p).open() }
func (p *pipeHook) Open(broker.Env) (broker.Verifier, error)   { return nil, (*pipe)(p).open() }
func (pipeSender) Close() error                                { return nil }

func pipeKinds() []broker.Kind {
	target := func() broker.Target { return new(pipeTarget) }
	return []broker.Kind{
		{Name: "pipe", Target: target, Source: func() broker.Source { return new(pipeSource) }},
		{Name: "drain", Target: target},
		{Name: "bell", Hook: func() broker.Hook { return new(pipeHook) }},
	}
}

type namedTopic string

func (t namedTopic) Info() contract.TopicInfo { return contract.TopicInfo{Name: string(t)} }

// brokerProgram adds two modules with inbound topics, of which bank.unheard has no subscriber. They are declared only, and cannot run.
func brokerProgram() program.Program {
	p := programtest.BuiltInProgram()
	p.Brokers, p.Modules = pipeKinds(), slices.Clone(p.Modules)
	for name, topics := range map[string][]contract.AnyTopic{
		"bank": {namedTopic("bank.unheard"), namedTopic("bank.settled"), namedTopic("bank.refunded")},
		"post": {namedTopic("post.unheard"), namedTopic("post.arrived")},
	} {
		p.Modules = append(p.Modules, kernel.Open(modules.New(contract.Contract{Module: name, Topics: append(topics, namedTopic(name+".private"))},
			modules.Inbound(topics...),
			modules.Subscribe(contract.Subscriber{Name: name + ".books", Topics: topics[1:]}),
			modules.InboundAdapter(name, func(m broker.Message) (broker.Message, error) { return m, nil }))))
	}
	return p
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestOutletsAndInletsReachThePlacement(t *testing.T) {
	t.Parallel()
	s, err := settings.LoadFrom(brokerProgram(), loader.Sources{File: configFile(t, `
outlets:
  warehouse:
    topics: [user.deleted, order.*, order.created]
    source: https://shop.example.com/
    max_backlog: 1000
    pipe: {queue: orders}
inlets:
  payments:
    types: [com.bank.ping=ignore, "a=b = bank.refunded"]
    id_header: id
    max_bytes: 1MiB
    pipe: {queue: payments}
`), Env: []string{
		"HOLON_OUTLETS_ARCHIVE_TOPICS=*", "HOLON_OUTLETS_ARCHIVE_DRAIN_QUEUE=all", "HOLON_OUTLETS_WAREHOUSE_PIPE_PASSWORD=hunter2",
		"HOLON_INLETS_MAIL_TOPIC=post.arrived", "HOLON_INLETS_MAIL_BELL_QUEUE=door",
	}})
	require.NoError(t, err)
	orders := []string{"order.cancelled", "order.confirmed", "order.created"}
	require.Equal(t, []outlets.Destination{
		{Name: "archive", Topics: append(orders, "user.created", "user.deleted", "user.updated"), Source: "holon", MaxBacklog: 1_000_000,
			Kind: "drain", Target: &pipeTarget{Queue: "all"}},
		{Name: "warehouse", Topics: append(orders, "user.deleted"), Source: "https://shop.example.com", MaxBacklog: 1000,
			Kind: "pipe", Target: &pipeTarget{Queue: "orders", Password: "hunter2"}},
	}, s.Placement().Outlets)
	require.Equal(t, []broker.Inlet{
		{Name: "mail", Module: "post", Topic: "post.arrived", Types: map[string]string{}, Kind: "bell", Hook: &pipeHook{Queue: "door"}},
		{Name: "payments", Module: "bank", Types: map[string]string{"com.bank.ping": "", "a=b": "bank.refunded"},
			IDHeader: "id", MaxBytes: 1 << 20, Kind: "pipe", Source: &pipeSource{Queue: "payments"}},
	}, s.Placement().Inlets)
}

func TestWrongOutletsAndInlets(t *testing.T) {
	t.Parallel()
	outlet := func(settings string) string { return "outlets:\n  w:\n    pipe: {queue: q}\n    " + settings }
	inlet := func(settings string) string { return "inlets:\n  p:\n    pipe: {queue: q}\n    " + settings }
	with := func(change func(*program.Program)) *program.Program {
		p := brokerProgram()
		change(&p)
		return &p
	}
	for _, row := range []struct {
		file, says string
		program    *program.Program
	}{
		{file: outlet("topics: [user.created, order.create]"), says: `:4:28  outlets.w.topics[1] names an unknown topic "order.create"  (did you mean "order.created"?)`},
		{file: outlet("topics: x"), says: "(public topics: order.cancelled, order.confirmed, "},
		{file: outlet("topics: bank.settled"), says: "bank.settled, which is not public  (add it to modules.Public of module bank)"},
		{file: outlet("topics: bank.*"), says: `is "bank.*", but that module has no public topic`},
		{file: outlet("topics: ordr.*"), says: `is "ordr.*", which matches no topic`},
		{file: outlet("topics: order.c*"), says: "or MODULE.* for those of one module"},
		{file: outlet("topics: *"), says: `put it in quotes: "*"`},
		{file: outlet("topics: [*]"), says: `put it in quotes: "*"`},
		{file: outlet("topics: *\n    source: shop\n"), says: `put it in quotes: "*"`},
		{file: outlet(`topics: "*"`), says: "the program has no public topic", program: with(func(p *program.Program) { p.Modules = p.Modules[4:] })},
		{file: outlet("source: shop"), says: ":2:3  outlets.w.topics must name at least one topic"},
		{file: outlet("topic: order.created"), says: `did you mean "topics"?`},
		{file: outlet("source: my shop"), says: ":4:13  outlets.w.source must be a URI reference"},
		{file: outlet("source: shop?a"), says: "must be a URI reference"},
		{file: outlet("source: /"), says: "must be a URI reference"},
		{file: outlet("source: https://ada:hunter2@example.com"), says: "must be a URI reference"},
		{file: outlet("max_backlog: 999"), says: ":4:18  outlets.w.max_backlog must be 1000 or more, not 999"},
		{file: outlet("drain: {queue: q}"), says: "outlets.w has both drain and pipe"},
		{file: outlet("bell: {password: hunter2}"), says: ":4:5  this program has no setting outlets.w.bell  (bell can only be used in inlets)"},
		{file: outlet("kafka: {sasl: {password: hunter2}}"), says: "add kafka.Kind() of package holon/modules/broker/kafka to Brokers"},
		{file: "outlets: {w: {topics: order.*}}", says: "outlets.w needs one of the groups drain, pipe"},
		{file: "outlets: {w: {topics: order.*, pipe: {password: hunter2}}}", says: ":1:32  outlets.w.pipe.queue must be set"},
		{file: outlet("topics: order.*"), says: ":1:1  this program has no setting outlets  (add a kind of broker", program: new(programtest.BuiltInProgram())},
		{file: outlet("topics: order.*"), says: `a module named "outlet"`, program: with(func(p *program.Program) { p.Modules[4].Name = "outlet" })},

		{file: inlet(""), says: ":2:3  inlets.p.topic must be set, unless types names a topic  (inbound topics: bank.refunded, "},
		{file: inlet("types: a=ignore"), says: "inlets.p.topic must be set"},
		{file: inlet("topic: bank.setled"), says: `:4:12  inlets.p.topic names an unknown topic "bank.setled"  (did you mean "bank.settled"?)`},
		{file: inlet("topic: bank.private"), says: "which is not inbound  (add it to modules.Inbound of module bank"},
		{file: inlet("topic: bank.unheard"), says: "which has no subscriber"},
		{file: inlet("types: [a=bank.settled, b=post.arrived]"), says: ":4:29  inlets.p.types[1] names the topic post.arrived, but the inlet also has bank.settled"},
		{file: inlet("topic: bank.settled\n    adapters: [connect, post]"), says: `inlets.p.adapters[1] must be one of bank, connect, debezium, schema-registry, tombstones, not "post"`},
		{file: inlet("topic: bank.settled\n    max_bytes: 25MiB"), says: "inlets.p.max_bytes must be between 1KiB and 3MiB"},
		{file: inlet("types: bank.settled"), says: "must be TYPE=TOPIC or TYPE=ignore"},
		{file: inlet("types: [=bank.settled]"), says: "must be TYPE=TOPIC or TYPE=ignore"},
		{file: inlet("types: com.*=bank.settled"), says: "must name one type"},
		{file: inlet("types: [a=bank.settled, a=ignore]"), says: `names the type "a" a second time`},
		{file: inlet("drain: {}"), says: "drain can only be used in outlets"},
		{file: inlet(""), says: "this program has no setting inlets", program: with(func(p *program.Program) { p.Brokers = p.Brokers[1:2] })},
	} {
		p := cmp.Or(row.program, new(brokerProgram()))
		_, err := settings.LoadFrom(*p, loader.Sources{File: configFile(t, row.file)})
		require.ErrorContains(t, err, row.says, row.file)
		text, code := exit.MessageAndCode(err)
		require.Equal(t, exit.Config, code, text)
		require.NotContains(t, text, "hunter2")
	}
}

func TestHookWithoutGatewayIsWarnedOf(t *testing.T) {
	t.Parallel()
	p := brokerProgram()
	sources := loader.Sources{File: configFile(t, "inlets: {mail: {topic: post.arrived, bell: }}")}
	s, err := settings.LoadFrom(p, sources)
	require.NoError(t, err)
	require.Empty(t, s.Warnings)
	p.Modules = p.Modules[4:]
	s, err = settings.LoadFrom(p, sources)
	require.NoError(t, err)
	require.Contains(t, strings.Join(s.Warnings, ""), "inlet mail gets its messages through the gateway")
}

func TestWrongKinds(t *testing.T) {
	t.Parallel()
	pipe, bell := pipeKinds()[0], pipeKinds()[2]
	for says, kinds := range map[string][]broker.Kind{
		`not "Pipe"`: {{Name: "Pipe", Target: pipe.Target}},
		`two kinds in Program.Brokers are named "pipe"`: {pipe, bell, pipe},
		"both Source and Hook":                          {{Name: "both", Source: pipe.Source, Hook: bell.Hook}},
		"none of Target, Source and Hook":               {{Name: "idle"}},
		`a kind cannot be named "source"`:               {{Name: "source", Target: pipe.Target}},
		"want a pointer to a struct":                    {{Name: "empty", Target: func() broker.Target { return nil }}},
	} {
		_, err := settings.LoadFrom(program.Program{Brokers: kinds}, loader.Sources{File: "none"})
		require.ErrorContains(t, err, says)
	}
}

func TestModuleNamedOutletsKeepsItsSettings(t *testing.T) {
	t.Parallel()
	p := program.Program{Modules: kernel.OpenAll(modules.New(contract.Contract{Module: "outlets"}, modules.Settings(func() *pipe { return new(pipe) })))}
	sources := loader.Sources{File: configFile(t, "outlets: {queue: q}"), Env: []string{"HOLON_OUTLETS_PASSWORD=x", "HOLON_OUTLETS_ELSE=1"}}
	s, err := settings.LoadFrom(p, sources)
	require.NoError(t, err)
	require.Equal(t, &pipe{Queue: "q", Password: "x"}, s.Sections["outlets"])
	p.Brokers = pipeKinds()
	_, err = settings.LoadFrom(p, sources)
	require.ErrorContains(t, err, "rename the module")
}

func TestOnlyValidateAndRunReadTheSecretsOfBrokers(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	file := configFile(t, "outlets:\n  w:\n    topics: order.*\n    pipe: {queue: q, password_file: "+secret+"}\n"+
		"  u: {topics: user.*, drain: {queue: q, password: hunter2}}\n")
	p := programtest.BuiltInProgram()
	p.Brokers = pipeKinds()
	run := func(args string) (string, int) {
		var out bytes.Buffer
		code := cli.Run(t.Context(), strings.Fields(args), program.CommandEnvironment{Program: p, Out: &out, Err: &out, Env: []string{"HOLON_CONFIG=" + file}})
		require.NotContains(t, out.String(), "hunter2")
		return out.String(), code
	}
	for _, args := range []string{"config show --source", "config show -o json", "openapi", "dev --plan", "config validate -m user,gateway"} {
		out, code := run(args)
		require.Equal(t, exit.OK, code, "%s: %s", args, out)
	}
	for _, args := range []string{"config validate", "run --data-dir " + t.TempDir()} {
		out, code := run(args)
		require.Equal(t, exit.Config, code)
		require.Contains(t, out, "holon.yaml:4:37  outlets.w.pipe.password_file: there is no file")
	}
	require.NoError(t, os.WriteFile(secret, []byte("hunter2"), 0o600))
	out, code := run("config validate")
	require.Equal(t, exit.OK, code, out)
}

func TestInletsAreOpenedWhereTheirModuleRuns(t *testing.T) {
	t.Parallel()
	file := configFile(t, `
inlets:
  payments: {topic: bank.settled, pipe: {queue: q, password_file: /no/such}}
  mail: {topic: post.arrived, bell: {queue: q, password: a, password_file: /no/such}}
`)
	for placed, says := range map[string]string{"gateway": "", "bank": "inlets.payments.pipe.password_file: ", "post": "inlets.mail.bell.password and password_file"} {
		s, err := settings.LoadFrom(brokerProgram(), loader.Sources{File: file, Flags: map[string]string{"modules": placed}})
		require.NoError(t, err)
		if err = settings.ValidateBrokerCredentials(s); says == "" {
			require.NoError(t, err)
			continue
		}
		require.ErrorContains(t, err, says)
		require.Equal(t, 1, strings.Count(err.Error(), "config error"))
	}
}
