// Lints the console's scripts and checks their types. `make lint-js` runs it in the console's folder.
// The first argument is the folder in which npm has installed the tools of package.json. The other arguments are scripts outside the
// console, which are checked too.
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'

// These scripts are not fully typed, so they are not checked. Other scripts may import them. Do not add to this list.
const unchecked = [
  'app.js', 'brokers.js', 'events.js', 'map.js', 'meter.js', 'node.js', 'nodes.js', 'parts.js', 'requests.js', 'routes.js', 'services.js',
]

const tools = resolve(process.argv[2])
const ts = createRequire(`${tools}/`)('typescript')

/** Prints the type errors and the unused code in the files, and returns true if there are none. */
function checkTypes(files) {
  const { config } = ts.readConfigFile('jsconfig.json', ts.sys.readFile)
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, '.')
  const strictOptions = { allowJs: true, noEmit: true, types: [], strict: true, noUnusedLocals: true, noUnusedParameters: true }
  const program = ts.createProgram(files, { ...options, ...strictOptions })
  // The program also contains every script that the files import, so the compiler is asked about one file at a time.
  const errors = files.flatMap(file => ts.getPreEmitDiagnostics(program, program.getSourceFile(file)))
  const host = { getCanonicalFileName: name => name, getCurrentDirectory: ts.sys.getCurrentDirectory, getNewLine: () => '\n' }
  process.stderr.write(ts.formatDiagnostics(errors, host))
  return errors.length === 0
}

/** Prints the linter's findings in the files, and returns true if there are none. */
function lint(files) {
  const args = ['lint', '--error-on-warnings', ...files]
  const { error, status } = spawnSync(`${tools}/node_modules/.bin/biome`, args, { stdio: 'inherit' })
  if (error) throw error
  return status === 0
}

const scripts = readdirSync('static').filter(name => name.endsWith('.js') && !unchecked.includes(name)).map(name => `static/${name}`)
const otherScripts = process.argv.slice(3)
const results = [checkTypes(['answers.d.ts', ...scripts]), checkTypes(otherScripts), lint(['lint/check.mjs', ...scripts, ...otherScripts])]
process.exitCode = results.includes(false) ? 1 : 0
