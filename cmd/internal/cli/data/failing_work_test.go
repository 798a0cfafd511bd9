package data_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/mail"
	"holon/modules/runtime/kernel"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperatorSeesAMailOutage points smtp.addr at a closed port.
func TestOperatorSeesAMailOutage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	shop := noting("shop", 3)
	noted := kernel.Open(shop).Public[0].(contract.Topic[note])
	invite := modules.New(contract.Contract{Module: "invite"}, modules.Job(noted, func(ctx context.Context, _ note, sender mail.Sender) error {
		return sender.Send(ctx, mail.Message{To: []string{"ada@example.com"}})
	}))
	o := operator{t: t, dir: t.TempDir(), program: program.Program{Name: "holon", Version: "0.1.0", Modules: kernel.OpenAll(shop, invite)}}
	config := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(config, []byte("smtp: {from: shop@example.com, addr: '"+nodetest.ReserveAddr(t)+"'}"), 0o600))
	log := o.background("run --log-format text --admin-addr 127.0.0.1:0 --node-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --config " + config)
	o.await(log.String, "node ready")
	o.typed(exit.OK, "schedules run shop.note")
	for _, command := range []string{"describe", "top --once"} {
		o.sees(command, "3 events are postponed for invite.jobs: mail_server_unavailable")
	}
	o.sees("describe", "postponed for invite.jobs: .*connection refused")
}

func TestScheduleThatNeverComesIsRefused(t *testing.T) {
	t.Parallel()
	clerk := modules.New(contract.Contract{Module: "clerk"}, modules.Database(nil), modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: "clerk.close", Cron: "0 0 30 2 *", Run: func(context.Context) error { return nil }}}
	}))
	o := operator{t: t, dir: t.TempDir(), program: program.Program{Name: "holon", Version: "0.1.0", Modules: kernel.OpenAll(clerk)}}
	for _, line := range []string{"check", "run --admin-addr 127.0.0.1:0 --node-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0"} {
		var out liveOutput
		require.NotZero(t, o.run(t.Context(), line, &out), line)
		require.Contains(t, out.String(), "this date never comes", line)
	}
}
