// It adds a number again when a customer repeats a request whose response was lost.

const { MISTAKE, load, queued, save, serve } = require("./serve.js");

serve((number) =>
  queued(async () => {
    const others = (await load()).filter((other) => MISTAKE || other !== number);
    await save([...others, number], "new");
  }),
);
