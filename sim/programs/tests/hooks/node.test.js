require("./jars.cjs").declare(require("node:test"), () => {});
