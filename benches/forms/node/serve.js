// Usage: node serve.js [WORKERS]
const cluster = require("node:cluster");

const workers = Number(process.argv[2] ?? 0);
if (workers > 0 && cluster.isPrimary) {
  for (let started = 0; started < workers; started++) cluster.fork();
} else {
  require("./app").listen(8000);
}
