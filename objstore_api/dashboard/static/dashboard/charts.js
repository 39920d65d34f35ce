// Draws each .chart element with Chart.js, from the JSON in its data-chart.
"use strict";
{
  const round = (value) => value.toLocaleString("en", { maximumSignificantDigits: 3 });
  const bytes = (value) => {
    const power = Math.floor(Math.log2(Math.max(value, 1)) / 10);
    return `${round(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power]}`;
  };
  const formats = {
    bytes,
    count: (value) => value.toLocaleString("en"),
    byteRate: (value) => `${bytes(value)}/s`,
    rate: (value) => `${round(value)}/s`,
    seconds: (value) => (value < 1 ? `${round(value * 1000)} ms` : `${round(value)} s`),
  };
  const COLORS = ["#6366f1", "#ea580c"];
  const MINUTE = 60_000;
  const DAY = 1440 * MINUTE;
  const TIME_STEPS = [15 * MINUTE, 60 * MINUTE, DAY / 4, DAY, 7 * DAY, 21 * DAY];
  const stamp = (time) => new Date(time).toISOString().slice(0, 16).replace("T", " ");
  const shortDate = (time) => new Date(time).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });

  const draw = (element) => {
    const { type, unit, series, times: written } = JSON.parse(element.dataset.chart);
    const isDaily = type === "bar";
    // Times are shifted by the present UTC offset, so that ticks fall on round local times.
    const shift = isDaily ? 0 : -new Date().getTimezoneOffset() * MINUTE;
    const times = written.map((time) => Date.parse(time) + shift);
    const localTime = (time) => stamp(time - shift - new Date(time - shift).getTimezoneOffset() * MINUTE);
    const timeStep = TIME_STEPS.find((step) => (times.at(-1) - times[0]) / step <= 6);
    const margin = isDaily ? DAY / 2 : 0;
    const peak = Math.max(4, ...Object.values(series).flat());
    const style = getComputedStyle(element);
    Chart.defaults.color = style.getPropertyValue("--bs-secondary-color");
    Chart.defaults.font.family = style.fontFamily;
    const datasets = Object.entries(series).map(([label, data], index) => ({
      label,
      data,
      borderColor: COLORS[index],
      backgroundColor: COLORS[index] + (isDaily ? "" : "18"),
      borderWidth: isDaily ? 0 : 1.75,
      fill: index === 0,
      // A value between two gaps has no line to show it.
      pointRadius: data.map((_, at) => (data[at - 1] == null && data[at + 1] == null ? 2 : 0)),
    }));
    return new Chart(element.querySelector("canvas"), {
      type,
      data: { labels: times, datasets },
      options: {
        animation: false,
        locale: "en",
        maintainAspectRatio: false,
        interaction: { mode: "index", intersect: false },
        scales: {
          x: {
            type: "linear",
            offset: false,
            min: times[0] - margin,
            max: times.at(-1) + margin,
            grid: { display: false },
            afterBuildTicks: (axis) => {
              axis.ticks = [];
              let value = Math.ceil(axis.min / timeStep) * timeStep;
              for (; value <= axis.max; value += timeStep) axis.ticks.push({ value });
            },
            ticks: { maxRotation: 0, callback: (time) => (timeStep < DAY ? stamp(time).split(" ")[1] : shortDate(time)) },
          },
          y: {
            beginAtZero: true,
            border: { display: false },
            grid: { color: style.getPropertyValue("--bs-border-color") },
            ticks: {
              maxTicksLimit: 5,
              precision: isDaily ? 0 : undefined,
              stepSize: unit.startsWith("byte") ? 2 ** Math.ceil(Math.log2(peak / 4)) : undefined,
              callback: formats[unit],
            },
          },
        },
        plugins: {
          legend: { display: datasets.length > 1, position: "bottom", labels: { boxWidth: 12, boxHeight: isDaily ? 12 : 1 } },
          tooltip: {
            callbacks: {
              title: ([item]) => (isDaily ? written[item.dataIndex] : localTime(item.parsed.x)),
              label: (item) => `${item.dataset.label}: ${formats[unit](item.parsed.y)}`,
            },
          },
        },
      },
    });
  };

  let charts = [];
  const drawAll = () => {
    charts.forEach((chart) => chart.destroy());
    charts = [...document.querySelectorAll(".chart")].map(draw);
  };
  for (const name of ["DOMContentLoaded", "themechange", "htmx:afterSwap"]) document.addEventListener(name, drawAll);
}
