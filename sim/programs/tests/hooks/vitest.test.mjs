import * as vitest from "vitest";
import jars from "./jars.cjs";

vitest.vi.setConfig({ testTimeout: 0, hookTimeout: 0 });
jars.declare(vitest, vitest.vi.fn());
