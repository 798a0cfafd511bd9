package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/erasure"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/status"
)

type customers struct{ eraser *erasure.Eraser }

func (s *customers) Leave(ctx context.Context) error {
	if !contract.PrincipalOf(ctx).Admin() {
		return status.New(status.PermissionDenied, "", "only an admin can do that")
	}
	_, err := s.eraser.Erase(ctx)
	return err
}

func deleteScans(ctx context.Context, folder *os.Root) error {
	tenant, err := Tenant.Of(ctx)
	if err != nil {
		return err
	}
	return folder.RemoveAll(tenant.String())
}

func TestCustomerLeaves(t *testing.T) {
	t.Parallel()
	folder, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	defer folder.Close()
	leaving, staying := uuid.New(), uuid.New()
	require.NoError(t, folder.Mkdir(leaving.String(), 0o700))
	require.NoError(t, folder.Mkdir(staying.String(), 0o700))
	var s customers
	customer := modules.New(contract.Contract{Module: "customer"}, modules.Tenant(Tenant),
		func() *os.Root { return folder },
		modules.OnErase(deleteScans),
		fx.Populate(&s.eraser))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{customer})

	ctx, err := Tenant.With(modulestest.As(t, "ada", contract.RoleAdmin), leaving)
	require.NoError(t, err)
	require.NoError(t, s.Leave(ctx))
	n.AwaitErasures(t)
	require.NoDirExists(t, filepath.Join(folder.Name(), leaving.String()))
	require.DirExists(t, filepath.Join(folder.Name(), staying.String()))
}
