/** Inner functions with which the tests of 0.2.0 look at entities, wherever they are today. */

export { routerOf } from "../../../lib/services/entity/node_entities.ts";
