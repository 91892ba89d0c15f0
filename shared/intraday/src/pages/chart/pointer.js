// Shows a chart's values at the minute under the pointer, or at the one that the arrow keys have reached.

function element(name, textContent) {
    return Object.assign(document.createElement(name), { textContent });
}

/** The position that each plot shows at the moment, which outlasts a refresh of the page. */
const shown = new WeakMap();

function attach(plot) {
    const [headings, rows] = JSON.parse(plot.dataset.values);
    const cursor = plot.querySelector(".cursor");
    const readout = plot.querySelector(".readout");
    let current = rows.length - 1;

    const show = (position) => {
        current = Math.max(0, Math.min(rows.length - 1, position));
        const [time, values] = rows[current];
        const cells = headings.flatMap((heading, column) => [element("span", heading), element("b", values[column] || "–")]);
        readout.replaceChildren(element("strong", time), ...cells);
        const x = ((current + 0.5) / rows.length) * plot.clientWidth;
        const left = x < plot.clientWidth / 2 ? x + 12 : x - 12 - readout.offsetWidth;
        readout.style.left = `${Math.max(0, Math.min(left, plot.clientWidth - readout.offsetWidth))}px`;
        cursor.style.left = `${x}px`;
        cursor.hidden = false;
        shown.set(plot, current);
    };
    const hide = () => {
        readout.replaceChildren();
        cursor.hidden = true;
        shown.delete(plot);
    };
    if (shown.has(plot)) show(shown.get(plot));

    plot.onpointermove = plot.onpointerdown = ({ clientX }) =>
        show(Math.floor(((clientX - plot.getBoundingClientRect().left) / plot.clientWidth) * rows.length));
    // A finger leaves when it is lifted, which is when its owner can read.
    plot.onpointerleave = ({ pointerType }) => pointerType === "touch" || hide();
    plot.onfocus = () => show(current);
    plot.onblur = hide;
    plot.onkeydown = (event) => {
        const step = event.shiftKey ? 10 : 1;
        const position = { ArrowLeft: current - step, ArrowRight: current + step, Home: 0, End: rows.length }[event.key];
        if (event.key === "Escape") hide();
        if (position === undefined || event.target !== plot || event.altKey || event.metaKey) return;
        event.preventDefault();
        show(position);
    };
}

const attachAll = () => document.querySelectorAll(".plot").forEach(attach);
attachAll();
document.addEventListener("refreshed", attachAll);
