package node

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
)

func TestSecondNodeNamesTheNodeThatUsesTheDataDir(t *testing.T) {
	t.Parallel()
	config, err := settings.LoadFrom(testProgram, loader.Sources{File: "none"})
	require.NoError(t, err)
	dir := t.TempDir()
	config.Config.Data.Dir = dir
	lock, err := disk.Acquire(store.LockFile(dir, "order"), disk.ThisProcess("dev"))
	require.NoError(t, err)
	defer lock.Release() //nolint:errcheck // the folder is removed anyway
	store, err := UnopenedStore(config, "order", dir, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()

	steps := &stepRunner{state: &lifecycle.State{Host: idleHost{}}, notify: func(string) {}, log: slog.New(slog.DiscardHandler)}
	_, err = steps.start(t.Context(), []lifecycleStep{{name: "locks", start: (&nodeSetup{settings: config}).explainDataDirErrors(store.Claim)}})
	text, code := exit.MessageAndCode(err)
	require.Equal(t, exit.InUse, code)
	require.Contains(t, text, "holon: node dev is using the data dir "+dir+"\n")
	require.Contains(t, text, "stop node dev, or use another data dir")
}
