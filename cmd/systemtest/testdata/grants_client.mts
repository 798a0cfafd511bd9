// A client of docs/examples/grants. TestTypeScriptClientOfGrants generates its types, and compares its output.
import createClient from "openapi-fetch"
import type { paths } from "./api.js"

const api = createClient<paths>({ baseUrl: "http://127.0.0.1:8080" })

/** Returns the body of a response that must have succeeded. */
async function dataOf<T>(request: Promise<{ data?: T; error?: { detail: string } }>): Promise<T> {
  const { data, error } = await request
  if (data === undefined) throw new Error(error?.detail)
  return data
}

const credentials = { email: "ada@example.com", password: "correct horse" }
await dataOf(api.POST("/users", { body: { name: "Ada", ...credentials } }))
const session = await dataOf(api.POST("/sessions", { body: credentials }))
api.use({ onRequest: ({ request }) => void request.headers.set("Authorization", `Bearer ${session.access_token}`) })
console.log("signed in:", (await dataOf(api.GET("/users/me"))).name)

const org = (await dataOf(api.POST("/orgs", { body: { name: "North" } }))).id
const north = { path: { org } }
await dataOf(api.POST("/orgs/{org}/funds", { params: north, body: { name: "Arts", cents: 100000 } }))

// An empty list is an array, in a generic page and in a plain reply.
const empty = await dataOf(api.GET("/orgs/{org}/applications", { params: north }))
console.log("no applications:", empty.items.map((a) => a.title))
const proposal = { summary: "For the town hall", fund_id: 1, cents: 5000 }
for (const title of ["Mural", "Statue", "Choir"]) {
  await dataOf(api.POST("/orgs/{org}/applications", { params: north, body: { title, ...proposal } }))
}
const second = { path: { org, id: 2 } }
const documents = await dataOf(api.GET("/orgs/{org}/applications/{id}/documents", { params: second }))
console.log("no documents:", documents.items.map((d) => d.name))

// The path names the row, and the body has the rest.
const edited = await dataOf(api.PUT("/orgs/{org}/applications/{id}", { params: second, body: { title: "Mosaic", ...proposal } }))
console.log("edited:", edited.id, edited.title)

// A pointer is nullable.
const submittedBefore: string | null = edited.submitted_at
console.log("submitted before:", submittedBefore)
const submitted = await dataOf(api.POST("/orgs/{org}/applications/{id}/submission", { params: second }))
console.log("submitted after:", submitted.submitted_at !== null && Date.parse(submitted.submitted_at) > 0)

let cursor = ""
do {
  const page = await dataOf(api.GET("/orgs/{org}/applications", { params: { ...north, query: { limit: 2, cursor, fund_id: 1 } } }))
  const titles: string[] = page.items.map((a) => a.title)
  console.log("page:", JSON.stringify(titles))
  cursor = page.next_cursor
} while (cursor !== "")
const { error } = await api.GET("/orgs/{org}/applications", { params: { ...north, query: { cursor: "forged" } } })
console.log("bad cursor:", error?.status, error?.code, error?.errors?.[0]?.location)

/** Holds mistakes that the types must catch. It never runs. */
export async function mistakes() {
  // @ts-expect-error: the amount is null until an officer has approved
  edited.granted_cents.toFixed()
  // @ts-expect-error: the items of the page are applications
  empty.items[0].score
  // @ts-expect-error: the path needs an ID
  await api.PUT("/orgs/{org}/applications/{id}", { params: north, body: { title: "Mosaic", ...proposal } })
  // @ts-expect-error: there is no such status
  await api.GET("/orgs/{org}/applications", { params: { ...north, query: { status: "lost" } } })
}
