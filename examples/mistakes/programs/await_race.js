// It reads, awaits, and writes what it has read. Another request runs at each `await`.

const { MISTAKE, load, queued, save, serve } = require("./serve.js");

let writes = 0;
const add = async (number) => save([...new Set([...(await load()), number])], `new-${writes++}`);

serve(MISTAKE ? add : (number) => queued(() => add(number)));
