package systemtest

// foundForGrants creates a foundation of docs/examples/grants with the fund 1, and returns the foundation's ID. The client's user becomes
// its owner and a reviewer.
func (p *apiClient) foundForGrants() string {
	p.t.Helper()
	id := p.expect(201, "POST", "/orgs", `{"name":"North"}`).field(p.t, "id")
	me := p.expect(200, "GET", "/users/me", "").field(p.t, "id")
	p.expect(204, "PUT", "/orgs/"+id+"/members/"+me+"/roles", `{"roles":["owner","reviewer"]}`)
	p.expect(201, "POST", "/orgs/"+id+"/funds", `{"name":"Arts","cents":5000000}`)
	return id
}
