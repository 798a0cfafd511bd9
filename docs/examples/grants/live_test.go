package main

import (
	"bufio"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"

	"grants/modules/application"
)

// watch opens the user's stream of live updates, and returns a function that waits for the next update.
func (p person) watch(server *httptest.Server) (next func() application.Event) {
	p.t.Helper()
	client := http.Client{Timeout: time.Minute}
	request, err := http.NewRequest(http.MethodGet, server.URL+"/orgs/"+p.Org+"/live?access_token="+p.Token, nil)
	require.NoError(p.t, err)
	response, err := client.Do(request)
	require.NoError(p.t, err)
	p.t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	require.True(p.t, lines.Scan(), "the stream begins with a comment")
	return func() (e application.Event) {
		p.t.Helper()
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				require.NoError(p.t, json.Unmarshal([]byte(data), &e))
				return e
			}
		}
		require.FailNow(p.t, "the stream has ended", "%v", lines.Err())
		return e
	}
}

func TestLiveUpdatesShowOnlyWhatTheUserMaySee(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		server := httptest.NewServer(n.API)
		t.Cleanup(server.Close)
		f := foundNorth(t, n)
		bob := f.owner.newApplicant("bob@example.com")
		nextForAda := f.applicant.watch(server)
		nextForBob := bob.watch(server)
		nextForReviewer := f.reviewer.watch(server)

		path := f.applicant.draft("Choir", arts, 100)
		require.Equal(t, application.Draft, nextForAda().Status)
		f.applicant.submit(path)
		require.Equal(t, application.Submitted, nextForAda().Status)
		require.Equal(t, application.Submitted, nextForReviewer().Status, "the reviewer has not heard of the draft")
		bob.draft("Opera", arts, 100)
		require.EqualValues(t, 2, nextForBob().ID, "Bob has not heard of Ada's application")
	})
}
