// Lints the console's scripts and checks their types. `make lint-js` runs it in the console's folder.
// The first argument is the folder in which npm has installed the tools of package.json. The other arguments are scripts outside the
// console, which are checked too. Those that end in .mjs run in Node.js.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'

// These scripts are not fully typed, so they are not checked. Other scripts may import them. Do not add to this list.
const unchecked = [
  'app.js', 'brokers.js', 'events.js', 'map.js', 'meter.js', 'node.js', 'nodes.js', 'parts.js', 'requests.js', 'routes.js', 'services.js',
]

const tools = resolve(process.argv[2])

/** Runs a tool of package.json, and returns its exit status and its standard output. */
function run(tool, args) {
  const result = spawnSync(`${tools}/node_modules/.bin/${tool}`, args, { stdio: ['ignore', 'pipe', 'inherit'], encoding: 'utf8' })
  if (result.error) throw result.error
  return result
}

/** Reports whether an error of the compiler is in one of the files, or in no file. The compiler also checks every script that they import. */
function concerns(error, files) {
  const place = error.match(/^(.+?)\(\d+,\d+\): /)
  return !place || files.some(file => resolve(file) === resolve(place[1]))
}

/** Prints the type errors and the unused code in the files, and returns true if there are none. */
function checkTypes(files, options = []) {
  const { target, module } = JSON.parse(readFileSync('jsconfig.json', 'utf8')).compilerOptions
  const strict = ['--allowJs', '--checkJs', '--strict', '--noUnusedLocals', '--noUnusedParameters']
  const flags = ['--ignoreConfig', '--noEmit', '--target', target, '--module', module, ...strict, ...options]
  const { status, stdout } = run('tsc', [...flags, ...files])
  const allErrors = stdout.split(/^(?=\S)/m).filter(Boolean) // an error continues on indented lines
  if (status !== 0 && allErrors.length === 0) throw new Error(`tsc has failed with status ${status}, and printed no error`)
  const errors = allErrors.filter(error => concerns(error, files))
  process.stderr.write(errors.join(''))
  return errors.length === 0
}

/** Prints the linter's findings in the files, and returns true if there are none. */
function lint(files) {
  const { status, stdout } = run('biome', ['lint', '--error-on-warnings', ...files])
  process.stdout.write(stdout)
  return status === 0
}

const scripts = readdirSync('static').filter(name => name.endsWith('.js') && !unchecked.includes(name)).map(name => `static/${name}`)
const otherScripts = process.argv.slice(3)
const runsInNode = file => file.endsWith('.mjs')
const results = [
  checkTypes(['answers.d.ts', ...scripts]),
  checkTypes(otherScripts.filter(file => !runsInNode(file))),
  checkTypes(otherScripts.filter(runsInNode), ['--typeRoots', `${tools}/node_modules/@types`, '--types', 'node', '--skipLibCheck']),
  lint(['lint/check.mjs', ...scripts, ...otherScripts]),
]
process.exitCode = results.includes(false) ? 1 : 0
