// Loads modules for cells, as if a cell were a file in the working directory.
'use strict'
const fs = require('node:fs')
const Module = require('node:module')
const os = require('node:os')
const path = require('node:path')
const { fileURLToPath, pathToFileURL } = require('node:url')

/** @typedef {Record<string, unknown>} Namespace */

// Where `npm install --global` puts the user's packages, and root's.
const GLOBAL_PACKAGES = [path.join(os.homedir(), '.local/lib/node_modules'), '/usr/local/lib/node_modules']
const NOT_FOUND = ['ERR_MODULE_NOT_FOUND', 'ERR_UNSUPPORTED_DIR_IMPORT']

function meta() {
  const filename = path.resolve('cell.js')
  return { filename, dirname: process.cwd(), url: pathToFileURL(filename).href }
}

/**
 * Calls import() from a file that need not exist. Node 20's public way to do that prints a warning.
 * @param {string} filename
 * @param {string} specifier
 * @returns {Promise<Namespace>}
 */
function importFrom(filename, specifier) {
  const caller = /** @type {Module & { _compile(code: string, filename: string): void }} */ (new Module(filename))
  caller._compile('module.exports = (specifier) => import(specifier)', filename)
  return caller.exports(specifier)
}

/**
 * Returns the file from which to resolve a specifier. It throws for a missing package before Node
 * looks for it, because Node would remember the absence even after `npm install`.
 * @param {string} specifier
 * @param {string} filename
 * @param {string} code of the error
 */
function origin(specifier, filename, code) {
  if (Module.isBuiltin(specifier) || /^[./#]|:/.test(specifier)) return filename
  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')
  /** @param {string} directory */
  const has = (directory) => ['', '.js', '.json', '.node'].some((extension) => fs.existsSync(path.join(directory, name + extension)))
  const directories = Module.createRequire(filename).resolve.paths(specifier) ?? []
  if (directories.some(has) || directories.some((directory) => packageName(path.dirname(directory)) === name)) return filename
  const global = GLOBAL_PACKAGES.find(has)
  if (global) return global
  throw Object.assign(new Error(`Cannot find module '${specifier}' from ${path.dirname(filename)}`), { code })
}

/**
 * A package can import itself by this name.
 * @param {string} directory
 * @returns {unknown}
 */
function packageName(directory) {
  try {
    return JSON.parse(fs.readFileSync(path.join(directory, 'package.json'), 'utf8')).name
  } catch {
    return undefined
  }
}

/** Returns require() for the current directory. */
function createRequire() {
  const { filename } = meta()
  /** @param {string} specifier */
  const find = (specifier) => Module.createRequire(origin(specifier, filename, 'MODULE_NOT_FOUND'))(specifier)
  return Object.assign(find, Module.createRequire(filename))
}

/**
 * import(), which also finds what require() finds, such as a path without an extension.
 * @param {string | URL} target
 * @returns {Promise<Namespace>}
 */
async function load(target) {
  const specifier = String(target)
  const filename = origin(specifier, meta().filename, 'ERR_MODULE_NOT_FOUND')
  const local = Module.createRequire(filename)
  if (specifier.endsWith('.json')) return { default: local(specifier.startsWith('file:') ? fileURLToPath(specifier) : specifier) }
  try {
    return await importFrom(filename, specifier)
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && NOT_FOUND.includes(String(error.code)))) throw error
    let found
    try {
      found = local.resolve(specifier)
    } catch {
      throw error
    }
    return importFrom(filename, pathToFileURL(found).href)
  }
}

/**
 * Returns the values of an import statement's names.
 * @param {string} specifier
 * @param {(string | null)[]} names null stands for the whole module
 * @param {boolean} typed whether a missing name may be a type
 */
async function pick(specifier, names, typed) {
  const namespace = await load(specifier)
  const commonJS = Object(namespace.default) // Node detects only some of its exports
  return names.map((name) => {
    if (name === null) return namespace
    if (name in namespace) return namespace[name]
    if (name in commonJS || typed) return commonJS[name]
    throw new SyntaxError(`The module '${specifier}' has no export named '${name}'`)
  })
}

module.exports = { createRequire, load, meta, pick }
