package main

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"

	"grants/modules/budget"
	"grants/modules/document"
	"grants/modules/document/documentfx"
)

// upload attaches a file to the first application.
func (p person) upload(name, contentType, content string) modulestest.Reply {
	p.t.Helper()
	return p.do("POST /files/"+p.Org+"/?application=1&name="+url.QueryEscape(name), []byte(content), "Content-Type", contentType)
}

func TestWhoMayReadDocuments(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		f := foundNorth(t, n)
		ada := f.applicant
		stranger := f.owner.newApplicant("bob@example.com")
		path := ada.draft("Choir", arts, 100)
		const page = "<html><script>alert(1)</script>"
		ada.upload("plan.html", "text/html", page).Problem(t, http.StatusUnprocessableEntity, "unsupported_type")
		ada.upload("plan.svg", "image/svg+xml", page).Problem(t, http.StatusUnprocessableEntity, "unsupported_type")
		require.Equal(t, http.StatusUnprocessableEntity, ada.upload("../plan.pdf", "application/pdf", page).Status)
		stranger.upload("plan.pdf", "application/pdf", page).Problem(t, http.StatusNotFound, "application_not_found")
		plan := decode[document.Document](t, ada.upload("plan.pdf", "application/pdf", page), http.StatusCreated)
		f.reviewer.do("GET "+plan.URL, nil).Problem(t, http.StatusNotFound, "document_not_found")

		ada.submit(path)
		ada.upload("late.pdf", "application/pdf", page).Problem(t, http.StatusConflict, "wrong_status")
		ada.do("DELETE documents/"+plan.ID, nil).Problem(t, http.StatusConflict, "wrong_status")
		stranger.do("GET "+plan.URL, nil).Problem(t, http.StatusNotFound, "document_not_found")
		stranger.do("GET "+path+"/documents", nil).Problem(t, http.StatusNotFound, "application_not_found")
		person{t: t, node: n}.do("GET "+plan.URL, nil).Problem(t, http.StatusUnauthorized, "unauthenticated")

		require.Equal(t, []document.Document{plan}, decode[document.ListReply](t, f.reviewer.do("GET "+path+"/documents", nil), http.StatusOK).Items)
		whole := f.reviewer.do("GET "+plan.URL, nil)
		require.Equal(t, page, string(whole.Body))
		require.Equal(t, "application/pdf", whole.Header.Get("Content-Type"))
		require.Equal(t, "attachment; filename=plan.pdf", whole.Header.Get("Content-Disposition"))
		part := f.reviewer.do("GET "+plan.URL, nil, "Range", "bytes=7-12")
		require.Equal(t, http.StatusPartialContent, part.Status)
		require.Equal(t, "script", string(part.Body))
	}, modulestest.AlsoOnPostgres())
}

// TestUnusedFilesAreDeleted checks that the bucket keeps only the files that a document refers to, and none of an erased foundation.
func TestUnusedFilesAreDeleted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bucket := modulestest.Settings("document", func(s *documentfx.Settings) { s.Bucket = "file://" + dir + "?metadata=skip&no_tmp_dir=true" })
	n := modulestest.Start(t, modulestest.Wire, allModules(), bucket)
	f := foundNorth(t, n)
	ada := f.applicant
	ada.draft("Choir", arts, 100)
	kept := decode[document.Document](t, ada.upload("plan.pdf", "application/pdf", "kept"), http.StatusCreated)
	ada.upload("plan.pdf", "application/pdf", "refused").Problem(t, http.StatusConflict, "name_taken")
	removed := decode[document.Document](t, ada.upload("old.pdf", "application/pdf", "removed"), http.StatusCreated)
	require.Equal(t, http.StatusNoContent, ada.do("DELETE documents/"+removed.ID, nil).Status)
	ada.do("GET "+removed.URL, nil).Problem(t, http.StatusNotFound, "document_not_found")

	n.Advance(t, 25*time.Hour)
	files, err := filepath.Glob(filepath.Join(dir, "*", "*"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	content, err := os.ReadFile(filepath.Join(dir, ada.Org, kept.ID))
	require.NoError(t, err)
	require.Equal(t, "kept", string(content))

	south := ada.at(found(t, n, "south", "otto@example.com", budget.AddFundRequest{Name: "Arts", Cents: 100}))
	south.draft("Opera", southArts, 100)
	other := decode[document.Document](t, south.upload("plan.pdf", "application/pdf", "other"), http.StatusCreated)
	require.Equal(t, http.StatusAccepted, f.owner.do("DELETE /orgs/"+ada.Org, nil).Status)
	n.Advance(t, time.Minute)
	files, err = filepath.Glob(filepath.Join(dir, "*", "*"))
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(dir, south.Org, other.ID)}, files)
}
