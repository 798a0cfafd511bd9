package main

import (
	"context"
	"database/sql"
	"net/http"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// This file has the manual's recipe for erasing the stored replies about a row.

type Patient struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

type AddPatientRequest struct {
	Patient
	Once contract.Once `json:"once"`
}

type patientService struct {
	db      *sql.DB
	replies *idempotency.Store
}

func (s *patientService) Add(ctx context.Context, req AddPatientRequest) (Patient, error) {
	added, _, err := idempotency.Do(ctx, s.replies, "patient.add", req.Once, func(ctx context.Context) (Patient, error) {
		idempotency.About(ctx, "patient/"+req.ID)
		_, err := s.db.ExecContext(ctx, `INSERT INTO patients (id, address) VALUES ($1, $2)`, req.ID, req.Address)
		return req.Patient, err
	})
	return added, err
}

func (s *patientService) delete(ctx context.Context, id string) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if _, err := s.db.ExecContext(ctx, `DELETE FROM patients WHERE id = $1`, id); err != nil {
			return err
		}
		return s.replies.Forget(ctx, "patient/"+id)
	})
}

type patientClient func(context.Context, AddPatientRequest) (Patient, error)

func TestRepeatDoesNotReturnAnErasedPatient(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	add := contract.Method[AddPatientRequest, Patient]{Name: "patient.add", Callers: []contract.Caller{contract.Gateway}}
	tables := fstest.MapFS{"1_patients.sql": {Data: []byte("-- +goose Up\nCREATE TABLE patients (id text PRIMARY KEY, address text);")}}
	var s *patientService
	patients := modules.New(contract.Contract{Module: "patient", Major: 1, Methods: []contract.Described{add}}, modules.Database(tables),
		modules.Serve(func(l rpc.Link) patientClient { return rpc.Bind(l, add) }, func(db *sql.DB, replies *idempotency.Store) []rpc.Handler {
			s = &patientService{db, replies}
			return []rpc.Handler{rpc.Handle(add, s.Add)}
		}),
		modules.Routes(func(a *web.API, add patientClient) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/patients", ID: "add-patient"}, add)
		}))
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), userfx.Module(), patients})
	nurse, token := n.SignUp(t, "nurse@example.com")
	post := func(id string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/patients", Token: token, Body: Patient{id, "Elm Street"},
			Header: map[string]string{"Idempotency-Key": id}})
	}
	post("17").OK(t, http.StatusOK, "id", "address")
	post("18").OK(t, http.StatusOK, "id", "address")
	require.NoError(t, s.delete(t.Context(), "17"))
	post("17").Problem(t, http.StatusConflict, "reply_erased")
	post("18").OK(t, http.StatusOK, "id", "address")

	deleted := n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: "/users/" + nurse, Token: token})
	require.Equal(t, http.StatusNoContent, deleted.Status)
	n.AwaitEvents(t)
	var replies int
	require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT count(*) FROM stored_replies WHERE answer LIKE '%Elm%'`).Scan(&replies))
	require.Zero(t, replies)
}
